package api

// Settings are choices that apply to the whole cluster. In a change, omitted ones are kept.
type Settings struct {
	DefaultAccess string `json:"default_access,omitempty" enum:"open,nobody" doc:"Who may use a new volume"`
	AutoShelves   string `json:"auto_shelves,omitempty" enum:"on,off" doc:"Add a shelf when few slots are free"`
}
