# nfpm builds the deb and the rpm from what build.sh has put together; @WORDS@ are its.
name: clade
arch: @ARCH@
platform: linux
version: @VERSION@
release: "1"
section: admin
priority: optional
maintainer: The Clade maintainers <maintainers@clade.invalid>
license: none chosen yet
description: |
  highly available block storage over AoE and NVMe/TCP
  Clade erasure-codes volumes across the disks of several nodes, and serves them
  over ATA over Ethernet or NVMe/TCP. When a node fails, another one takes over,
  and hosts continue after a pause.
scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh
contents:
  - src: @STAGE@/usr/
    dst: /usr/
    type: tree
  - src: @STAGE@/debian/
    dst: /usr/
    type: tree
    packager: deb
  - src: @STAGE@/other/
    dst: /usr/
    type: tree
    packager: rpm
  - src: @STAGE@/needrestart.conf
    dst: /etc/needrestart/conf.d/clade.conf
    type: config
    packager: deb
  - dst: /var/lib/clade
    type: dir
    file_info: {mode: 0750}
overrides:
  deb:
    depends: [passwd]
    recommends: [ca-certificates, iproute2, smartmontools]
  rpm:
    depends: [shadow-utils]
    recommends: [smartmontools]
rpm:
  group: System Environment/Daemons
  summary: highly available block storage over AoE and NVMe/TCP
  buildhost: clade
