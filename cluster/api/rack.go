package api

// Rack is a group of machines that can fail together, such as a cabinet or a room. It exists as
// long as a node is in it.
type Rack struct {
	Name     string   `json:"name"`
	State    string   `json:"state" doc:"up, down, or partial if only some of its nodes are up"`
	Nodes    []string `json:"nodes"`
	Votes    int      `json:"votes" doc:"How many of its nodes vote"`
	Draining bool     `json:"draining" doc:"All its nodes are draining"`
	MayFail  bool     `json:"may_fail" doc:"Every volume would still be served if it failed or were stopped now"`
	Warning  string   `json:"warning,omitempty" doc:"What its failure would stop"`

	Preferred bool `json:"preferred,omitempty" doc:"It should continue if the network between two racks is cut"`
	Winner    bool `json:"winner,omitempty" doc:"It was chosen to continue during the present cut"`
}

// NodeUpdate changes a node. An omitted field is kept.
type NodeUpdate struct {
	Rack *string `json:"rack,omitempty" maxLength:"255" doc:"Of the node's whole machine. The empty name removes it"`
}
