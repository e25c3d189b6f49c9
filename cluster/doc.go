// Package cluster has no code. Layers 0 to 6 make up a node, and the higher ones use a cluster.
// Each directory imports only from the layers below it. integration/tidy enforces that.
//
//	9  csi       the CSI plugin for Kubernetes and Nomad
//	9  vm        one volume for each guest disk, under libvirt and Proxmox VE
//	8  backup    backups of volumes: the repository format, the agent, restore
//	8  host      volumes as block devices of a host, over AoE, NBD or NVMe/TCP
//	7  client    the public Go client of the admin API
//	6  admin     the HTTP server: admin API, management logic, web UI
//	5  daemon    the running node: drives core with sockets, disks and clocks
//	4  remote    replication to other clusters
//	4  setup     creating, joining and recovering a cluster
//	3  snapcopy  sending, receiving and copying snapshots
//	3  local     this machine: configuration, data directory, keys, guardian
//	2  mesh      encrypted connections between the nodes of a cluster
//	1  core      all decisions of a node, as pure state machines
//	0  api       the public types of the admin API
//	0  poll      waiting for conditions that nothing announces
//	0  refusal   errors that name a cause and the next command
//	0  resolve   host names, despite a slow or dead name server
//
// The leader's policies are not here, but in membership/plan: failover, the handoffs of a drain,
// voters, and data migrations.
//
// Start with core, which holds the rules, and then daemon, which carries them out.
// docs/dev/architecture.md traces a write, a command and a replication transfer through the layers.
package cluster
