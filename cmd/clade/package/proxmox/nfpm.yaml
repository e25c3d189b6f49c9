# The plugin is a package of its own, so that it can get a licence of its own. build.sh fills in @WORDS@.
name: clade-proxmox
arch: all
platform: linux
version: @VERSION@
release: "1"
section: admin
priority: optional
maintainer: The Clade maintainers <maintainers@clade.invalid>
license: none chosen yet
description: |
  Clade storage plugin for Proxmox VE
  Stores each disk of a virtual machine or container in a Clade volume, and
  connects it over NVMe/TCP.
depends: ["clade (>= @VERSION@)", perl]
scripts:
  postinstall: reload.sh
  postremove: reload.sh
contents:
  - src: @USR@/
    dst: /usr/
    type: tree
deb:
  triggers:
    activate_noawait: [pve-api-updates] # Proxmox's daemons then load the plugin
