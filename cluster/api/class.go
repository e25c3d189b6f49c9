package api

// ClassAny is the class of a volume that may use the disks of all classes.
const ClassAny = "any"

// Class is a kind of disk, such as ssd or hdd. It exists as long as a disk has it.
type Class struct {
	Name     string   `json:"name"`
	Disks    []uint32 `json:"disks"`
	Capacity Capacity `json:"capacity"`
}

// DiskUpdate lists changes to a disk.
type DiskUpdate struct {
	Class string `json:"class" maxLength:"64" doc:"A new name defines a class. No data is moved"`
}
