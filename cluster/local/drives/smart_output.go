package drives

import (
	"cmp"
	"encoding/json"
	"maps"

	"clade/cluster/core/wire"
	"clade/membership"
)

// smartOutput is the part of smartctl's JSON that Clade reads.
type smartOutput struct {
	Smartctl struct {
		Messages []struct{ String string }
	}
	Model  string `json:"model_name"`
	Serial string `json:"serial_number"`
	Status struct {
		Passed *bool
	} `json:"smart_status"`
	NVMe struct {
		Used        *int    `json:"percentage_used"`
		Warning     int     `json:"critical_warning"`
		MediaErrors float64 `json:"media_errors"` // it has 128 bits
	} `json:"nvme_smart_health_information_log"`
	SCSIUsed    *int   `json:"scsi_percentage_used_endurance_indicator"`
	SCSIDefects uint64 `json:"scsi_grown_defect_list"`
	ATA         struct {
		Table []ataAttribute
	} `json:"ata_smart_attributes"`
	Statistics struct {
		Pages []struct {
			Table []struct {
				Name  string
				Value *int64 // nil: the drive marks it as invalid
			}
		}
	} `json:"ata_device_statistics"`
}

type ataAttribute struct {
	ID    int
	Name  string
	Value int // normalized
	Raw   struct{ Value uint64 }
}

// nvmeTemperature is the only bit of an NVMe drive's critical warning that predicts no failure.
const nvmeTemperature = 1 << 1

func parseSmart(raw []byte) (*wire.Smart, membership.Hardware) {
	var o smartOutput
	if json.Unmarshal(raw, &o) != nil {
		return &wire.Smart{Err: "smartctl printed no JSON; it must be version 7 or newer"}, membership.Hardware{}
	}
	smart := &wire.Smart{WearPercent: o.wear(), Defects: o.defects(), TooHot: o.NVMe.Warning&nvmeTemperature != 0}
	switch {
	case o.Status.Passed != nil:
		smart.Failing = !*o.Status.Passed && o.NVMe.Warning != nvmeTemperature
	case len(o.Smartctl.Messages) > 0:
		smart.Err = firstText(o.Smartctl.Messages[0].String, "smartctl failed")
	default:
		smart.Err = "the drive reports no health status, or smartctl lacks the privileges"
	}
	return smart, membership.Hardware{Model: firstText(o.Model), Serial: firstText(o.Serial)}
}

// wear returns the used percentage of an SSD's endurance, or nil. Standardized figures come before
// the vendors' attributes.
func (o *smartOutput) wear() *int {
	for _, page := range o.Statistics.Pages {
		for _, row := range page.Table {
			if row.Name == "Percentage Used Endurance Indicator" && row.Value != nil {
				return new(int(*row.Value))
			}
		}
	}
	used := cmp.Or(o.NVMe.Used, o.SCSIUsed)
	for _, a := range o.ATA.Table {
		used = cmp.Or(used, a.wear())
	}
	return used
}

func (a ataAttribute) wear() *int {
	const countsUp = 230 // the ID at WD and SanDisk, some of whose models always report 100
	switch a.Name {
	case "Wear_Leveling_Count", "SSD_Life_Left", "Media_Wearout_Indicator", "Percent_Lifetime_Remain":
	default:
		return nil
	}
	switch {
	case a.Value > 100, a.ID == countsUp && a.Value == 100:
		return nil
	case a.ID == countsUp && a.Name == "Media_Wearout_Indicator":
		return &a.Value
	case a.Name == "SSD_Life_Left" && a.Value == 100 && a.Raw.Value > 0 && a.Raw.Value < 100:
		return new(100 - int(a.Raw.Value)) // some controllers update only the raw value
	}
	return new(100 - a.Value)
}

// ataDefects maps ATA attributes to the keys of wire.Smart.Defects.
var ataDefects = map[string]string{
	"Reallocated_Sector_Ct":  "reallocated_sectors",
	"Current_Pending_Sector": "pending_sectors",
	"Offline_Uncorrectable":  "uncorrectable_sectors",
}

func (o *smartOutput) defects() map[string]uint64 {
	counts := map[string]uint64{"media_errors": uint64(min(o.NVMe.MediaErrors, 1<<53)), "grown_defects": o.SCSIDefects}
	for _, a := range o.ATA.Table {
		if kind := ataDefects[a.Name]; kind != "" {
			counts[kind] = a.Raw.Value & 0xFFFF // vendors keep other figures in the upper words
		}
	}
	maps.DeleteFunc(counts, func(_ string, n uint64) bool { return n == 0 })
	return counts
}
