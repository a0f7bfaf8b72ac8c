# Sets up the server, and the quorum device on all nodes of a running corosync cluster:
#
#   ansible-playbook -i INVENTORY -e cluster_name=hacluster -e qnetd=qnetd.example.org qdevice.yml
#
# The nodes are the group "cluster". cluster_name is totem.cluster_name in corosync.conf. Ansible must reach the server
# as the host qnetd. Run it again after you have added a node: the other nodes stay as they are.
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

    # The Debian package has done this already.
    - name: Create the certificates of the server
      ansible.builtin.command:
        cmd: corosync-qnetd-certutil -i
        creates: /etc/corosync/qnetd/nssdb/cert9.db
      delegate_to: "{{ qnetd }}"
      run_once: true

    - name: Start the server
      ansible.builtin.service:
        name: corosync-qnetd
        enabled: true
        state: started
      delegate_to: "{{ qnetd }}"
      run_once: true

    - name: Install the device
      ansible.builtin.package:
        name: corosync-qdevice
      tags: install

    - name: Create a token on the server
      ansible.builtin.command:
        argv: [corosync-qnetd-certutil, --token, --add, --json, -n, "{{ cluster_name }}", --host, "{{ qnetd }}",
               --uses, "{{ ansible_play_hosts | length }}", --ttl, 10m]
      delegate_to: "{{ qnetd }}"
      run_once: true
      register: created
      changed_when: false
      no_log: true

    # The token is on standard input, so that it is not in the process list.
    - name: Get a certificate and add the device to corosync.conf
      ansible.builtin.command:
        cmd: corosync-qdevice-net-certutil --join - --configure
        stdin: "{{ (created.stdout | from_json).token }}"
      no_log: true
      register: joined
      changed_when: "'is enrolled' in joined.stdout or 'now has' in joined.stdout"

    # For example, last_man_standing has been removed. corosync reads it only when it starts.
    - name: Stop if the cluster needs a restart
      ansible.builtin.fail:
        msg: Stop the cluster on all nodes and start it again. Then run this playbook again.
      when: "'stop the cluster on all nodes' in joined.stdout"

    - name: Load the new corosync.conf on all nodes
      ansible.builtin.command: corosync-cfgtool -R
      run_once: true
      changed_when: false

    - name: Start the device
      ansible.builtin.service:
        name: corosync-qdevice
        enabled: true
        state: started

    - name: Wait until all nodes have the vote
      ansible.builtin.command: corosync-qdevice-tool wait 60
      run_once: true
      changed_when: false
