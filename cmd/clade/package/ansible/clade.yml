# Installs a Clade cluster, or upgrades it node by node. See start/ansible.md in the manual.
- name: Install Clade
  hosts: clade
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    # Any existing node comes first, so that a reinstalled machine never creates a second cluster.
    first: "{{ (identities.results | selectattr('stat.exists') | map(attribute='item') | list + groups.clade)[0] }}"
    flags: >-
      --if-not-exists --json --secret-file /etc/clade-join.secret
      --node {{ inventory_hostname }} --advertise {{ clade_address }} {{ clade_flags }}
  tasks:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ clade_package }}"
        dest: /var/cache/clade.deb
        mode: "0644"

    - name: Install the package
      ansible.builtin.apt:
        deb: /var/cache/clade.deb

    - name: Copy the join secret
      ansible.builtin.copy:
        src: join.secret
        dest: /etc/clade-join.secret
        mode: "0600"
      diff: false

    - name: Find the existing nodes
      ansible.builtin.stat:
        path: /var/lib/clade/node.json
      delegate_to: "{{ item }}"
      loop: "{{ groups.clade }}"
      run_once: true
      register: identities

    - name: Create the cluster
      ansible.builtin.command: clade init {{ flags }} {{ clade_init_flags | default('') }}
      when: inventory_hostname == first
      register: result
      changed_when: result.rc == 0 and (result.stdout | from_json).changed

    - name: Start the first node
      ansible.builtin.systemd: {name: clade, state: started, enabled: true}
      when: inventory_hostname == first

    - name: Join the cluster
      ansible.builtin.command: clade join {{ hostvars[first].clade_address }} --wait {{ flags }}
      when: inventory_hostname != first
      register: result
      changed_when: result.rc == 0 and (result.stdout | from_json).changed

    - name: Start the other nodes
      ansible.builtin.systemd: {name: clade, state: started, enabled: true}
      when: inventory_hostname != first

- name: Restart outdated nodes, one at a time
  hosts: clade
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  vars:
    wait: clade status --wait --nodes {{ groups.clade | length }} --timeout {{ clade_timeout | default('30m') }}
  tasks:
    # Unlike a handler, this also finds the nodes that an interrupted run has left.
    - name: Compare the running program with the installed one
      ansible.builtin.shell: cmp -s /usr/bin/clade /proc/$(systemctl show --value -p MainPID clade)/exe
      register: comparison
      changed_when: false
      failed_when: comparison.rc > 1

    - name: Restart the node once the cluster is healthy and the node may stop
      ansible.builtin.shell: "{{ wait }} && {{ wait }} --may-stop {{ inventory_hostname }} && systemctl restart clade"
      when: comparison.rc | default(0) == 1

    - name: Wait until the cluster is healthy
      ansible.builtin.command: "{{ wait }}"
      changed_when: false

- name: Finish the upgrade, if requested
  hosts: clade[0]
  become: true
  gather_facts: false
  tasks:
    - name: Read the state of the upgrade
      ansible.builtin.command: clade upgrade status --json
      when: clade_finish_upgrade | default(false) | bool
      register: upgrade
      changed_when: false

    - name: Enable the new features
      ansible.builtin.command: clade upgrade finish --yes
      when: upgrade is not skipped and not (upgrade.stdout | from_json).finished
