# Sets up the server, and the quorum device on all nodes of a running corosync cluster:
#
#   ansible-playbook -i INVENTORY -e cluster_name=hacluster -e qnetd=qnetd.example.org qdevice.yml
#
# The nodes are the group "cluster". cluster_name is totem.cluster_name in corosync.conf. Ansible must reach the server
# as the host qnetd. Run it again after you have added a node: the other nodes stay as they are.
#
# For an odd number of nodes, add --algorithm lms to the command join below.
#
# The C package has no tokens, so put our packages into a repository that the nodes use.
- hosts: cluster
  become: true
  tasks:
    - name: Install the server
      ansible.builtin.package:
        name: corosync-qnetd
      delegate_to: "{{ qnetd }}"
      run_once: true
      tags: install

    - name: Install the device
      ansible.builtin.package:
        name: corosync-qdevice
      tags: install

    - name: End a run with --check, which can create no token
      ansible.builtin.meta: end_play
      when: ansible_check_mode

    # If the package has not done so, the command also creates the CA and starts the server.
    - name: Create a token on the server
      ansible.builtin.command:
        argv: [corosync-qnetd-tool, token, --add, --json, "{{ cluster_name }}", --host, "{{ qnetd }}",
               --uses, "{{ ansible_play_hosts | length }}", --ttl, 10m]
      delegate_to: "{{ qnetd }}"
      run_once: true
      register: created
      changed_when: false
      failed_when: false
      no_log: true

    # The task above hides its output, because it has the token.
    - name: Say why the server has created no token
      ansible.builtin.fail:
        msg: "{{ created.stderr | default('', true) or created.msg }} (The C package has no tokens.)"
      when: created.rc != 0

    # The token is on standard input, so that it is not in the process list.
    - name: Set up the device
      ansible.builtin.command:
        cmd: corosync-qdevice-tool join - --json
        stdin: "{{ (created.stdout | from_json).details.token }}"
      no_log: true
      register: joined
      failed_when: false
      changed_when: (joined.stdout | from_json).steps | length > 0

    # The task above hides its output, because it has the token.
    - name: Say why a node could not join
      ansible.builtin.fail:
        msg: "{{ joined.stderr }}"
      when: joined.rc != 0

    - name: Wait until all nodes have the vote
      ansible.builtin.command: corosync-qdevice-tool wait 60
      run_once: true
      changed_when: false
