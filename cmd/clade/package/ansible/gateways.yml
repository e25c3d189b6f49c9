# Sets up two gateways for iSCSI, NFS or both. See hosts/gateways.md in the manual.
# Each script adds only what is missing, and prints nothing if nothing was.
- name: Set up the gateways
  hosts: gateways
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    iscsi: "{{ iscsi_address is defined }}"
    nfs: "{{ nfs_address is defined }}"
    luns: "{{ (iscsi_volumes | default('')).split() | map('split', ':') | list }}"
    exports: "{{ (nfs_volumes | default('')).split() | map('split', ':') | list }}"
    state_volumes: [[iscsi-state, 64MiB], [nfs-state, 64MiB], [gateway-reset, 16MiB]]
    volumes: "{{ state_volumes + luns + exports }}"
    names: "{{ volumes | map('first') | list }}"
    fenced: "{{ names | reject('eq', 'gateway-reset') | list }}"
    # A configured gateway comes first, so that a reinstalled one gets the existing key.
    first: "{{ (groups.gateways | map('extract', hostvars) | selectattr('facts.stdout', 'search', 'gateways$')
      | map(attribute='inventory_hostname') | list + groups.gateways)[0] }}"
    configured: "{{ facts.stdout.endswith('gateways') }}"
    functions: |
      set -e
      resources=$(cibadmin --query --scope resources)
      exists() { echo "$resources" | grep -q "<primitive.* id=\"$1\""; }
      create() { exists $1 || { pcs resource create "$@"; echo "created $1"; }; }
      # Formats only a blank volume. A read error does not count as blank.
      filesystem() {
        volume=$1 directory=$2
        shift 2
        if ! exists $volume && cmp -s -n 1M /dev/clade/$volume /dev/zero; then mkfs.ext4 /dev/clade/$volume; fi
        create $volume ocf:heartbeat:Filesystem device=/dev/clade/$volume directory=$directory fstype=ext4 "$@"
      }
  tasks:
    - name: Check the inventory
      ansible.builtin.assert:
        quiet: true
        that:
          - groups.gateways | length == 2
          - iscsi or nfs
          - iscsi == (iscsi_target is defined) == (iscsi_initiators is defined) == (iscsi_volumes is defined)
          - nfs == (nfs_clients is defined) == (nfs_volumes is defined)
          - volumes | map('length') | unique | list == [2]
          - names | unique | length == names | length
        fail_msg: List two gateways, all variables of each service, and each volume once, as NAME:SIZE.

    # The values are pasted into shell scripts, and an INI file keeps a trailing comment in its value.
    - name: Check the values in the inventory
      ansible.builtin.assert:
        quiet: true
        that: lookup('vars', item, default='') | string is match('[\w.:/*@ -]*$')
        fail_msg: "{{ item }} contains a comment or a special character. Put comments on lines of their own."
      loop: [gateway_address, clade_nvme, iscsi_address, iscsi_target, iscsi_initiators, iscsi_volumes,
             nfs_address, nfs_clients, nfs_volumes]

    - name: Read the host name, the address that the nodes see, the NQN, and the Pacemaker cluster
      ansible.builtin.shell: |
        set -e
        hostname
        ip route get {{ clade_nvme }} | grep -oP 'src \K\S+'
        cat /etc/nvme/hostnqn || echo nqn.2014-08.org.nvmexpress:uuid:{{ gateway_address | to_uuid }}
        grep -oP '^\s*cluster_name:\s*\K\S+' /etc/corosync/corosync.conf || echo debian
      register: facts
      changed_when: false

    # Debian's packages configure a sample cluster named debian.
    - name: Refuse another machine, or a member of another Pacemaker cluster
      ansible.builtin.assert:
        quiet: true
        that:
          - facts.stdout_lines[0] == inventory_hostname
          - facts.stdout_lines[3] in ['debian', 'gateways']
        fail_msg: The host name must be {{ inventory_hostname }}, and Pacemaker must be unused.

    - name: Install the packages, and leave their services to Pacemaker
      ansible.builtin.shell: |
        set -e
        packages="pacemaker pcs resource-agents watchdog {{ 'targetcli-fb' if iscsi }} {{ 'nfs-kernel-server' if nfs }}"
        if dpkg-query --show --showformat '${db:Status-Status}\n' $packages 2>&1 | grep -qvx installed; then
          apt-get update
          apt-get install --yes --no-remove -o DPkg::Lock::Timeout=600 $packages
        fi
        for units in {{ 'rtslib-fb-targetctl' if iscsi }} {{ '"nfs-server nfsdcld"' if nfs }}; do
          if systemctl is-enabled --quiet ${units% *}; then systemctl disable --now $units 2>&1; fi
        done
        {% if iscsi %}
        dropins=/etc/systemd/system/rtslib-fb-targetctl.service.d
        if [ ! -e $dropins/lio.conf ]; then
          mkdir -p $dropins /etc/udev/rules.d
          ln -sfv /usr/share/clade/61-clade-gateway.rules /etc/udev/rules.d/
          ln -sfv /usr/share/clade/lio.conf $dropins/
          udevadm control --reload
          systemctl daemon-reload
        fi
        {% endif %}
        {% if nfs %}
        # Pacemaker can take nfsdcld for failed while systemd still waits for its mounts.
        mounts="proc-fs-nfsd.mount rpc_pipefs.target"
        mkdir -p /etc/systemd/system/pacemaker.service.d
        printf '[Unit]\nWants=%s\nAfter=%s\n' "$mounts" "$mounts" > /etc/systemd/system/pacemaker.service.d/nfs.conf
        systemctl start $mounts
        {% endif %}
      environment: {DEBIAN_FRONTEND: noninteractive}
      register: result
      changed_when: result.stdout != ""

    - name: Register the gateway
      ansible.builtin.shell: |
        clade host show {{ inventory_hostname }} > /dev/null || echo new
        clade host add {{ inventory_hostname }} --nqn {{ facts.stdout_lines[2] }} \
          --no-auth --from {{ facts.stdout_lines[1] }} > /dev/null
      delegate_to: "{{ groups.clade[0] }}"
      register: result
      changed_when: result.stdout != ""

    # An existing volume may belong to other hosts, so it is not attached.
    - name: Create the volumes
      ansible.builtin.shell: >-
        clade volume show {{ item[0] }} > /dev/null ||
        clade volume create {{ item[0] }} --size {{ item[1] }} {{ '--thin' if item not in state_volumes }}
        --attach {{ groups.gateways | join(',') }}
      loop: "{{ volumes }}"
      delegate_to: "{{ groups.clade[0] }}"
      run_once: true
      register: result
      changed_when: result.stdout != ""

    - name: Connect the volumes, and enable the watchdog
      ansible.builtin.shell: |
        set -e
        mkdir -p /etc/nvme /etc/watchdog.d
        [ -e /etc/nvme/hostnqn ] || echo {{ facts.stdout_lines[2] }} > /etc/nvme/hostnqn
        for volume in {{ names | join(' ') }}; do
          [ -e /dev/clade/$volume ] || clade host connect $volume --nvme {{ clade_nvme }} --persistent
        done
        if ! grep -q ^watchdog-device /etc/watchdog.conf; then
          echo watchdog_module=softdog >> /etc/default/watchdog
          printf 'watchdog-device = /dev/watchdog\nwatchdog-timeout = 10\n' >> /etc/watchdog.conf
        fi
        if [ ! -e /etc/watchdog.d/fence_clade_check ]; then
          ln -sv /usr/share/clade/fence_clade_check /etc/watchdog.d/
          systemctl stop watchdog
        fi
        systemctl start watchdog
      register: result
      changed_when: result.stdout != ""

    - name: Configure Corosync
      when: not configured
      block:
        - name: Remove the sample cluster
          ansible.builtin.command: pcs cluster destroy

        - name: Generate the key and the configuration
          ansible.builtin.shell: >-
            corosync-keygen && pcs cluster setup gateways
            {% for name in groups.gateways %}{{ name }} addr={{ hostvars[name].gateway_address }} {% endfor %}
            --corosync_conf /etc/corosync/corosync.conf
          when: inventory_hostname == first

        - name: Read them
          ansible.builtin.slurp: {src: "/etc/corosync/{{ item }}"}
          loop: [authkey, corosync.conf]
          delegate_to: "{{ first }}"
          when: inventory_hostname != first
          register: files
          no_log: true

        - name: Copy them
          ansible.builtin.shell:
            cmd: umask 077; base64 --decode > {{ item.source }}
            stdin: "{{ item.content }}"
          loop: "{{ files.results }}"
          when: inventory_hostname != first
          no_log: true

    - name: Start Pacemaker, and wait for both gateways
      ansible.builtin.shell: |
        set -e
        systemctl is-enabled --quiet pacemaker || systemctl enable corosync pacemaker 2>&1
        systemctl is-active --quiet pacemaker || { systemctl start corosync pacemaker; echo started; }
        timeout 600 sh -c 'until [ $(crm_mon -1 --output-as xml | grep -c " online=.true") = 2 ]; do sleep 5; done'
      register: result
      changed_when: result.stdout != ""

    # A volume that has left the inventory may still be in use, so it stays in the list.
    - name: Fence all volumes
      ansible.builtin.shell: |
        {{ functions }}
        if ! exists clade; then
          pcs property set fence-reaction=panic
          pcs stonith create clade fence_clade via=reservation volumes={{ fenced | sort | join(',') }} \
            reset_volume=gateway-reset reset_wait=20 \
            pcmk_host_list="{{ groups.gateways | join(' ') }}" pcmk_reboot_action=off meta provides=unfencing
          # If unfencing came before the device was registered, Pacemaker retries only after a further change.
          pcs resource defaults update resource-stickiness=100
          echo created
        fi
        listed=$(crm_resource --resource clade --get-parameter volumes)
        volumes=$listed
        for volume in {{ fenced | join(' ') }}; do
          echo ,$volumes, | grep -qF ,$volume, || volumes=$volumes,$volume
        done
        [ $volumes = $listed ] || { pcs stonith update clade volumes=$volumes; echo $volumes; }
        crm_resource --wait >&2
      run_once: true
      register: result
      changed_when: result.stdout != ""

    - name: Create the resources
      ansible.builtin.shell: |
        {{ functions }}
        {% if iscsi %}
        filesystem iscsi-state /etc/rtslib-fb-target options=sync --group iscsi
        create lio systemd:rtslib-fb-targetctl --group iscsi
        create iscsi-ip ocf:heartbeat:IPaddr2 ip={{ iscsi_address }} --group iscsi
        {% endif %}
        {% if nfs %}
        filesystem nfs-state /var/lib/nfs/nfsdcld --group nfs
        create nfsdcld systemd:nfsdcld --group nfs
        create nfsd ocf:heartbeat:nfsserver nfs_server_scope=gateways nfsv4_only=true nfs_no_notify=true --group nfs
        create nfs-ip ocf:heartbeat:IPaddr2 ip={{ nfs_address }} --group nfs
        {% endif %}
        {% for name, size in exports %}
        filesystem {{ name }} /srv/{{ name }} --group nfs --before nfsd
        create {{ name }}-export ocf:heartbeat:exportfs directory=/srv/{{ name }} clientspec={{ nfs_clients }} \
          options=rw,no_root_squash fsid={{ name | to_uuid }} rmtab_backup=none --group nfs --before nfs-ip
        {% endfor %}
        crm_resource --wait >&2
        status=$(crm_mon -1 --inactive)
        if echo "$status" | grep -qE 'Stopped|FAILED'; then echo "$status"; exit 1; fi
      run_once: true
      register: result
      changed_when: result.stdout != ""

    - name: Configure LIO on the active gateway
      ansible.builtin.shell:
        cmd: |
          set -e
          mountpoint -q /etc/rtslib-fb-target || exit 0
          read -r password
          mkdir -p /etc/rtslib-fb-target/pr
          cd /sys/kernel/config/target
          tpg=iscsi/{{ iscsi_target }}/tpgt_1
          cli=/iscsi/{{ iscsi_target }}/tpg1
          # The marker lets the next run save the changes of an interrupted run.
          change() { touch /run/lio-unsaved; targetcli "$@"; }
          [ -d $tpg ] || change /iscsi create {{ iscsi_target }}
          grep -qx 1 $tpg/attrib/authentication || change $cli set attribute authentication=1
          for initiator in {{ iscsi_initiators }}; do
            [ -d $tpg/acls/$initiator ] || change $cli/acls create $initiator
            if ! grep -q . $tpg/acls/$initiator/auth/password; then
              change $cli/acls/$initiator set auth userid=clade
              printf %s "$password" > $tpg/acls/$initiator/auth/password # a command line would show it
            fi
          done
          for name in {{ luns | map('first') | join(' ') }}; do
            [ -d core/iblock_*/$name ] || change /backstores/block create $name /dev/clade/$name
            if ! readlink $tpg/lun/*/* | grep -q "/$name$"; then
              change /backstores/block/$name set attribute force_pr_aptpl=1 emulate_tpu=1 \
                max_unmap_lba_count=1048576 max_write_same_len=65535
              change $cli/luns create /backstores/block/$name
            fi
          done
          [ ! -e /run/lio-unsaved ] || { targetcli saveconfig; rm /run/lio-unsaved; }
        stdin: "{{ lookup('password', inventory_dir + '/chap.secret', length=16, chars=['ascii_letters', 'digits']) }}"
      when: iscsi
      no_log: "{{ ansible_verbosity > 0 }}"
      register: result
      changed_when: result.stdout != ""
