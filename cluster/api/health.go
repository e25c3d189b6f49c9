package api

// Health is the state of the cluster as one node sees it.
type Health struct {
	Health   string `json:"health" enum:"healthy,degraded,down"`
	Cluster  string `json:"cluster" doc:"The cluster's name"`
	Node     string `json:"node" doc:"The node that answers"`
	Quorum   bool   `json:"quorum" doc:"False: this node knows no leader, so its view may be outdated"`
	Problems int    `json:"problems" doc:"How many problems there are, not counting notices"`
}

// Problem is something that is wrong now, with its remedy.
type Problem struct {
	Key      string `json:"key" doc:"The same problem always has the same key"`
	Severity string `json:"severity" enum:"critical,warning,notice" doc:"A notice leaves the cluster healthy"`
	Message  string `json:"message" doc:"What is wrong, for people"`
	Next     string `json:"next,omitempty" doc:"What to do, for people"`
	Subject  string `json:"subject,omitempty" doc:"What it is about, such as e7.1"`
	Cause    string `json:"cause,omitempty" doc:"The key of the problem that explains this one"`
	SinceMs  int64  `json:"since_ms" doc:"When the node that answers first noticed it"`
}
