package wire

// KindReplicationNews is the kind of an AdminRequest by which the leader tells all nodes how
// replication to other clusters is doing. Body is a report.ReplicationNews. Other nodes do not
// reply. Feature level 10.
const KindReplicationNews = "replication_news"
