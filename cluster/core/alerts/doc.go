// Package alerts decides what an operator is told, by which node, and when a message is repeated.
// It is a pure state machine: cluster/daemon/notify feeds it the status once a second, and sends
// the messages.
//
// Every node runs a Machine, and keeps a copy of the Book, which lists the recent alerts and how
// far each has been delivered. Nodes merge their copies directly, not through Raft, because the
// most important alert is the one about a lost quorum.
//
//   - An object, such as a disk, has one alert while it has problems. The alert remembers the rank
//     that it has reported, and is restated when the rank rises or falls. See tracker.go.
//   - One node raises, restates and ends the cluster's alerts: normally the leader. Each node does
//     that for the problems that only it knows. See raise.go.
//   - The same node delivers them. If it fails, the next one tries. Delivery is at least once: a
//     node that dies just after sending causes a duplicate. See deliver.go.
//   - Two kinds of failure never last long enough in the status, and are derived here: faults that
//     keep coming back (recurring.go), and an outage of all nodes (outage.go).
//
// Each problem says itself whether it alerts, and after how long: see report.Alerting.
package alerts
