# Installs a Clade cluster, or upgrades it node by node. See start/ansible.md in the manual.
- name: Install Clade
  hosts: clade
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: &setup
    existing: "{{ identities.results | selectattr('stat.exists') | map(attribute='item') | list }}"
    # Any existing node comes first, so that a reinstalled machine never creates a second cluster.
    first: "{{ (existing + groups.clade)[0] }}"
    flags: --json --node {{ inventory_hostname }} --advertise {{ clade_address }} {{ clade_flags }}
    init: clade init --secret-file /etc/clade-join.secret {{ flags }} {{ clade_init_flags | default('') }}
  tasks:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ clade_package }}"
        dest: /var/cache/clade.deb
        mode: "0644"

    # Ansible's apt module would skip a rebuilt package of the same version, and fail while dpkg is locked.
    - name: Install the package, unless the installed one is identical
      ansible.builtin.shell: |
        deb=/var/cache/clade.deb
        parts="md5sums postinst prerm postrm"
        wanted=$(dpkg-deb --show --showformat 'installed ${Version}' $deb; dpkg-deb --info $deb $parts)
        present=$(dpkg-query --show --showformat '${db:Status-Status} ${Version}' clade &&
          for part in $parts; do dpkg-query --control-show clade $part; done)
        [ "$wanted" = "$present" ] || apt-get install --yes --reinstall --no-remove --no-install-recommends \
          -o DPkg::Lock::Timeout=600 -o DPkg::Options::=--force-confold $deb
      environment: {DEBIAN_FRONTEND: noninteractive, NEEDRESTART_SUSPEND: "1"}
      register: installation
      changed_when: installation.stdout | length > 0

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

    # If all machines were reinstalled, any of their disks may hold a cluster that needs 'clade recover'.
    - name: Check the disks of all machines before creating a cluster
      ansible.builtin.command: "{{ init }} --dry-run"
      when: not existing
      changed_when: false

    # Without their mounts, machines look blank. The marker is outside of those mounts.
    - name: Look for the marker of an earlier cluster
      ansible.builtin.stat:
        path: /etc/clade-member
      register: marker

    - name: Refuse to create a second cluster
      ansible.builtin.fail:
        msg: No machine has a node. Check the mounts. To create a new, empty cluster, add -e clade_create=true
      when: not existing and not clade_create | default(not marker.stat.exists) | bool

    - name: Create the cluster
      ansible.builtin.command: "{{ init }}"
      when: not existing and inventory_hostname == first

    - name: Start the existing nodes
      ansible.builtin.systemd: {name: clade, state: started, enabled: true}
      when: inventory_hostname in existing + [first]

    - name: Add new and reinstalled machines
      when: inventory_hostname not in existing + [first] and not ansible_check_mode
      block:
        # A token also works without a join secret, as after an upgrade, a recovery or a revocation.
        - name: Create a join token
          ansible.builtin.command: clade node invite --json
          delegate_to: "{{ first }}"
          register: invitation
          until: invitation is succeeded
          changed_when: false
          no_log: "{{ ansible_verbosity > 0 }}"

        - name: Copy the join token
          ansible.builtin.copy:
            content: "{{ (invitation.stdout | from_json).token }}"
            dest: /run/clade-join.token
            mode: "0600"
          no_log: true

        - name: Join the cluster, or replace the lost node of the same name
          ansible.builtin.shell: clade join - --replace --timeout 3m {{ flags }} < /run/clade-join.token
          register: joined

        - name: Show the warnings, such as missing disks
          ansible.builtin.debug:
            msg: "{{ (joined.stdout | from_json).warnings }}"
          when: (joined.stdout | from_json).warnings | default([], true) | length > 0

        - name: Start the node
          ansible.builtin.systemd: {name: clade, state: started, enabled: true}

    - name: Mark the machine as a member
      ansible.builtin.copy:
        content: "While this file exists, Clade's playbook creates no new cluster.\n"
        dest: /etc/clade-member
        mode: "0644"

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

# This comes last, so that an outdated inventory never blocks an upgrade.
- name: Compare the nodes with the inventory
  hosts: clade
  become: true
  gather_facts: false
  vars: *setup
  tasks:
    - name: Compare the flags
      ansible.builtin.command: "{{ init if inventory_hostname == first else join }} --if-not-exists"
      vars:
        join: clade join {{ hostvars[first].clade_address }} {{ flags }}
      when: inventory_hostname in existing
      changed_when: false
