package api

// Settings are choices that apply to the whole cluster. In a change, omitted ones are kept.
type Settings struct {
	DefaultAccess string `json:"default_access,omitempty" enum:"open,nobody" doc:"Who may use a new volume"`
	AutoShelves   string `json:"auto_shelves,omitempty" enum:"on,off" doc:"Add a shelf when few slots are free"`
	JumboFrames   string `json:"jumbo_frames,omitempty" enum:"on,off" doc:"Volumes offer requests of 8 KiB"`
	DefaultClass  string `json:"default_class,omitempty" doc:"The disk class of new volumes, or auto"`
	DefaultStrict string `json:"default_strict,omitempty" enum:"on,off" doc:"New volumes are strict"`

	AutoDefragment string `json:"auto_defragment,omitempty" enum:"on,off" doc:"Defragment volumes on hard disks"`
	TrashPeriod    string `json:"trash_period,omitempty" doc:"A duration such as 7d, or off. Omitted in a reply if off"`
}

// ClassAuto is the default class with which Clade chooses the class of each new volume.
const ClassAuto = "auto"
