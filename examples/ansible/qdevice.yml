# Sets up the arbiter, and the quorum device on all nodes of a running corosync cluster:
#
#   ansible-playbook -i INVENTORY -e cluster_name=hacluster -e qnetd=qnetd.example.org qdevice.yml
#
# The nodes are the group "cluster". cluster_name is totem.cluster_name in corosync.conf. Ansible must reach the arbiter
# as the host qnetd. Run it again after you have added a node: the other nodes stay as they are.
#
# An odd number of nodes rarely needs a device: see "What to choose" in docs/guide/concepts.md.
# If yours does, add --algorithm lms to the command join below.
#
# Further variables:
#   qnetd_address       the address at which the nodes reach the arbiter, if that is not qnetd
#   qdevice_packages    a directory on this machine, with the files that dist/build-deb or dist/build-rpm has written
#   qdevice_repository  the URL of your signed repository. Put a copy of its key.asc beside this file
#
# Without the last two, the hosts must already have our packages, or a repository with them. They replace the C packages.
# With --check, "changed" shows the hosts that lack a package or have not joined.
#
# Running daemons are replaced on one node at a time, and then on the arbiter host. The playbook stops:
#   - before it replaces a node's daemon, if a node of the cluster is down
#   - before it replaces the arbiter, if a node of any connected cluster is down
#   - before it replaces a C arbiter, if a connected node still runs the C version, is unreachable or is not in the inventory.
#     If that arbiter also serves other clusters, upgrade it by hand once all its nodes are upgraded
#   - after it has replaced a daemon, if the connections that the old one had are not back within about a minute
#
# A failure on any host stops the playbook for all hosts. A node that Ansible cannot reach is left
# out, but then no other node joins, unless you exclude the unreachable one with --limit.
- name: Find the arbiter
  hosts: cluster
  gather_facts: false
  tags: install
  tasks:
    - name: Add the arbiter to the hosts
      ansible.builtin.add_host:
        name: "{{ qnetd }}"
        groups: qnetd_server
      changed_when: false

    # The later plays would treat an unreachable node as a fatal error.
    - name: Leave out the unreachable nodes
      ansible.builtin.raw: "true"
      check_mode: false
      changed_when: false
      failed_when: false

- name: Check the arbiter's name before anything changes
  hosts: cluster
  any_errors_fatal: true
  gather_facts: false
  tasks:
    - name: Resolve the name on the nodes
      ansible.builtin.shell: |
        getent ahosts {{ qnetd | quote }} >/dev/null && exit
        echo "This node cannot resolve the arbiter's name. If only the inventory knows it, add -e qnetd_address=ADDRESS." >&2
        exit 1
      check_mode: false
      changed_when: false
      when: qnetd_address is not defined

- name: Provide the packages
  hosts: qnetd_server:cluster
  any_errors_fatal: true
  become: true
  tags: install
  vars: &package_vars
    package: "{{ 'corosync-qdevice' if 'cluster' in group_names else 'corosync-qnetd' }}"
    has_apt: "{{ ansible_facts.pkg_mgr == 'apt' }}"
    package_file: "{{ package }}.{{ 'deb' if has_apt else 'rpm' }}"
    key_file: "{{ '/etc/apt/keyrings' if has_apt else '/etc/pki/rpm-gpg' }}/corosync-qdevice.asc"
    has_file: "{{ qdevice_packages is defined and not (ansible_check_mode and copied.changed) }}"
    is_node: "{{ 'cluster' in group_names }}"
  tasks:
    # Only our tools have commands.
    - &look_for_ours
      name: Look for our package
      ansible.builtin.command: "{{ package }}-tool doctor --help"
      register: ours
      check_mode: false
      changed_when: false
      failed_when: false

    - name: Copy the package file
      ansible.builtin.copy:
        src: "{{ qdevice_packages }}/{{ package_file }}"
        dest: /var/cache/{{ package_file }}
        mode: "644"
      register: copied
      when: qdevice_packages is defined

    - name: Add the repository
      when: qdevice_repository is defined
      block:
        - name: Copy its key
          ansible.builtin.copy:
            src: key.asc
            dest: "{{ key_file }}"
            mode: "644"

        - name: Add it to apt
          ansible.builtin.copy:
            content: |
              deb [signed-by={{ key_file }}] {{ qdevice_repository }}/apt ./
            dest: /etc/apt/sources.list.d/corosync-qdevice.list
            mode: "644"
          when: has_apt

        # Without our list, apt would install the C package. Errors of other sources are ignored.
        - name: Read the lists of packages
          ansible.builtin.shell: |
            apt-get update
            apt-get update --error-on=any --no-list-cleanup -o Dir::Etc::SourceList=sources.list.d/corosync-qdevice.list -o Dir::Etc::SourceParts=-
          changed_when: false
          when: has_apt

        - name: Add it to dnf
          ansible.builtin.yum_repository:
            name: corosync-qdevice
            description: Quorum arbiter for corosync
            baseurl: "{{ qdevice_repository }}/rpm"
            gpgkey: file://{{ key_file }}
            gpgcheck: true
            repo_gpgcheck: true
          when: not has_apt

    - name: Report a missing package
      ansible.builtin.debug:
        msg: Would install {{ package }}
      changed_when: true
      when: ansible_check_mode and ours.rc != 0

- name: Install the package on one node at a time
  hosts: cluster
  any_errors_fatal: true
  become: true
  gather_facts: false
  tags: install
  serial: 1
  vars: *package_vars
  tasks: &install
    # Ansible's package modules need Python libraries that a minimal system lacks, and cannot install them in check mode.
    - name: Find out whether the file is new
      ansible.builtin.shell: |
        {% if has_apt %}
        test "$(dpkg-query -W -f '${db:Status-Status} ${Version}' {{ package }})" = "installed $(dpkg-deb -f /var/cache/{{ package_file }} Version)"
        {% else %}
        test "$(rpm -q {{ package }})" = "$(rpm -qp /var/cache/{{ package_file }})"
        {% endif %}
      register: new_file
      check_mode: false
      changed_when: new_file.rc != 0
      failed_when: false
      when: has_file

    - name: Look for a daemon that the installation would restart
      ansible.builtin.shell: "{{ package }}-tool -s || systemctl is-active {{ package }}"
      register: running
      check_mode: false
      changed_when: false
      failed_when: false
      when: ours.rc != 0 or new_file.changed or (ansible_check_mode and copied.changed)

    - name: Check that the daemon can be replaced
      when: running.rc | default(1) == 0
      check_mode: false
      block:
        - name: Check that all nodes are up
          ansible.builtin.shell: |
            all=$(corosync-cmapctl nodelist.node. | cut -d . -f 3 | sort -u | wc -l)
            up=$(corosync-quorumtool -s | sed -n 's/^Nodes: *//p')
            [ "$up" = "$all" ] && exit
            echo "Only ${up:-0} of $all nodes are up, so an upgrade could stop the cluster. Start the others first." >&2
            exit 1
          changed_when: false
          when: is_node

        # It prints a line "ID of CLUSTER" for each connected node. A node that has not joined yet is only in the others' membership.
        - name: Check that all nodes of the arbiter's clusters are up
          ansible.builtin.shell: |
            list=$(corosync-qnetd-tool -l) || exit
            printf '%s\n' "$list" | awk '
              /^Cluster / { cluster = substr($0, 10, length($0) - 11) }
              /^ *Node ID / { sub(/:/, ""); node = $3 " of " cluster; up[node]; print node }
              /^ *Configured node list:/ { gsub(/,/, ""); for (i = 4; i <= NF; i++) configured[$i " of " cluster] }
              /^ *Membership node list:/ { gsub(/,/, ""); for (i = 4; i <= NF; i++) up[$i " of " cluster] }
              END {
                for (node in configured) if (!(node in up)) {
                  print "Node " node " is not connected, so an upgrade could stop its cluster. Start it first." >"/dev/stderr"
                  status = 1
                }
                exit status
              }'
          register: connected
          changed_when: false
          when: not is_node

        - name: Find the upgraded nodes, including those outside --limit
          ansible.builtin.shell: |
            key() { corosync-cmapctl -g "$1" | cut -d ' ' -f 4-; }
            corosync-qdevice-tool doctor --help >/dev/null && echo "$(key runtime.votequorum.this_node_id) of $(key totem.cluster_name)"
          delegate_to: "{{ item }}"
          loop: "{{ groups.cluster }}"
          register: upgraded
          ignore_unreachable: true
          changed_when: false
          failed_when: false
          when: not is_node and ours.rc != 0 and connected.stdout != ''

        - name: Refuse to upgrade a C arbiter before its nodes
          vars:
            others: "{{ connected.stdout_lines | difference(upgraded.results | selectattr('stdout', 'defined') | map(attribute='stdout') | list) }}"
          ansible.builtin.fail:
            msg: >-
              The arbiter must be upgraded last, but these nodes may still run the C version: {{ others | join(', ') }}.
              Upgrade them first. If they are not in this inventory, then install the arbiter's package by hand.
          when: not is_node and ours.rc != 0 and not ansible_check_mode and others | length > 0

    - name: Install the package
      when: not ansible_check_mode and (new_file.changed or (ours.rc != 0 and qdevice_packages is not defined))
      vars:
        source: "{{ '/var/cache/' + package_file if has_file else package }}"
      block:
        - name: Install it with apt
          ansible.builtin.command: apt-get install -y -o DPkg::Lock::Timeout=60 -o Dpkg::Options::=--force-confold {{ source }}
          environment:
            DEBIAN_FRONTEND: noninteractive
          when: has_apt

        - name: Install it with dnf
          ansible.builtin.dnf:
            name: "{{ source }}"
            state: "{{ 'present' if has_file else 'latest' }}"
            disable_gpg_check: "{{ has_file }}"
          when: not has_apt

    - *look_for_ours

    - name: Refuse the C package
      ansible.builtin.fail:
        msg: This host has the C package {{ package }}, which does not support tokens. Set qdevice_packages or qdevice_repository.
      when: not ansible_check_mode and ours.rc != 0

    - name: Wait until the new daemon is connected
      ansible.builtin.command: "{{ 'corosync-qdevice-tool -s' if is_node else 'corosync-qnetd-tool -l' }}"
      register: status
      until: >-
        (status.stdout is search('State:.*Connected') if is_node
        else status.rc == 0 and status.stdout.count('Node ID ') >= connected.stdout_lines | length)
      retries: 30
      delay: 2
      changed_when: false
      when:
        - not ansible_check_mode and running.rc | default(1) == 0
        # A node that has lost its arbiter cannot connect before the later plays have run.
        - not is_node or running.stdout is search('State:.*Connected')

- name: Install the package on the arbiter host
  hosts: qnetd_server:!cluster
  any_errors_fatal: true
  become: true
  gather_facts: false
  tags: install
  vars: *package_vars
  tasks: *install

- name: Set up the device
  hosts: cluster
  any_errors_fatal: true
  become: true
  gather_facts: false
  vars:
    arbiter_address: "{{ qnetd_address | default(qnetd) }}"
    unreachable_nodes: >-
      {{ ansible_play_hosts_all | map('extract', hostvars) | rejectattr('stopped', 'defined')
         | map(attribute='inventory_hostname') | list }}
  tasks:
    - name: Install the arbiter if --limit has left it out
      ansible.builtin.shell: |
        command -v corosync-qnetd >/dev/null && exit
        DEBIAN_FRONTEND=noninteractive "$(command -v apt-get || echo dnf)" install -y corosync-qnetd
      register: installed
      changed_when: installed.stdout != ''
      delegate_to: "{{ qnetd }}"
      run_once: true
      tags: install
      when: hostvars[qnetd].ours is not defined and qdevice_packages is not defined and qdevice_repository is not defined

    # The command join would start corosync.
    - name: Look for a node that has joined, but whose corosync is stopped
      ansible.builtin.shell: test -d /etc/corosync/qdevice/net/nssdb && ! corosync-cmapctl -g totem.cluster_name
      register: stopped
      check_mode: false
      changed_when: false
      failed_when: false

    - name: Leave that node as it is
      when: stopped.rc == 0
      block:
        - name: Report the stopped node
          ansible.builtin.debug:
            msg: corosync is stopped, so this node was left out. Run the playbook again after you have started it.

        - name: Leave it out
          ansible.builtin.meta: end_host

    - name: Report a node that has not joined
      ansible.builtin.command:
        argv: [corosync-qdevice-tool, arbiters, set, "{{ arbiter_address }}", --dry-run, --json]
      register: planned
      check_mode: false
      failed_when: false
      changed_when: planned.rc != 0 or (planned.stdout | from_json).steps | length > 0
      when: ansible_check_mode

    - name: Stop here in check mode, which cannot create a token
      ansible.builtin.meta: end_play
      when: ansible_check_mode

    # If the package has not done so, the command also creates the CA and starts the arbiter.
    - name: Create a token on the arbiter
      ansible.builtin.command:
        argv: [corosync-qnetd-tool, token, --add, --json, "{{ cluster_name }}", --host, "{{ arbiter_address }}",
               --uses, "{{ ansible_play_hosts | length }}", --ttl, 10m]
      delegate_to: "{{ qnetd }}"
      run_once: true
      register: created
      changed_when: false
      failed_when: false
      no_log: true

    # The task above hides its output, because it has the token.
    - name: Report why no token was created
      ansible.builtin.fail:
        msg: "{{ created.stderr | default('', true) or created.msg }} (Note that the C version does not support tokens.)"
      when: created.rc != 0

    - name: Report why the token may not work
      ansible.builtin.debug:
        msg: "{{ item }}"
      loop: "{{ (created.stdout | from_json).notes | select('match', 'Warning') | list }}"
      run_once: true

    # The token is on standard input, so that it is not in the process list.
    - name: Refuse to join only some of the nodes
      when: unreachable_nodes | length > 0
      block:
        - name: Find out whether this node has joined
          ansible.builtin.command:
            cmd: corosync-qdevice-tool join - --dry-run --json
            stdin: "{{ (created.stdout | from_json).details.token }}"
          no_log: true
          register: pending
          changed_when: false
          failed_when: false

        - name: Report the unreachable nodes
          ansible.builtin.fail:
            msg: >-
              No node was joined, because Ansible cannot reach {{ unreachable_nodes | join(', ') }}.
              Run the playbook again when all nodes are reachable.
          when: pending.rc != 0 or (pending.stdout | from_json).steps | length > 0

    - name: Set up the device
      ansible.builtin.command:
        cmd: corosync-qdevice-tool join - --json
        stdin: "{{ (created.stdout | from_json).details.token }}"
      no_log: true
      register: joined
      failed_when: false
      changed_when: joined.rc == 0 and (joined.stdout | from_json).steps | length > 0

    # The task above hides its output, because it has the token.
    - name: Report why a node could not join
      ansible.builtin.fail:
        msg: "{{ joined.stderr | default('', true) or 'This node needs our package corosync-qdevice. The C version does not support tokens.' }}"
      when: joined.rc != 0

    - name: Wait until all nodes have the vote
      ansible.builtin.command: corosync-qdevice-tool wait 60
      run_once: true
      changed_when: false
      when: 0 not in ansible_play_hosts_all | map('extract', hostvars, ['stopped', 'rc']) | select('defined') | list
