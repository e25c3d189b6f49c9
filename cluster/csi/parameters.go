//go:build linux

package csi

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"clade/cluster/admin/service"
	"clade/cluster/core/report"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// parameters are those of a storage class. They mean what the flags of 'clade volume create' mean; zero: not given.
type parameters struct {
	layout    raid.Layout
	domain    membership.FailureDomain
	diskClass membership.DiskClass
	thin      *bool
	strict    *bool
	encrypted *bool
	clone     string // how a volume with a content source gets its data
	claim     membership.Labels

	protected   *bool
	trashPeriod string

	replication replicationParameters
}

// kubernetesKeys is the prefix of the parameters that Kubernetes adds itself.
const kubernetesKeys = "csi.storage.k8s.io/"

const defaultUnit = 64 << 10

func parseParameters(given map[string]string) (*parameters, error) {
	p := &parameters{claim: membership.Labels{}}
	switches := map[string]**bool{"thin": &p.thin, "strict": &p.strict, encryptedKey: &p.encrypted,
		"protected": &p.protected}
	for key, value := range given {
		switch key {
		case "layout":
			l, ok := raid.ParseLayout(value)
			if !ok || l.K < 1 {
				return nil, fmt.Errorf("parameter layout %q: write data+parity, as in 2+1", value)
			}
			p.layout.K, p.layout.M = l.K, l.M
		case "unit":
			unit, err := config.ParseSize(value)
			if unit = config.AsBinary(value, unit, config.PowerOfTwo); err != nil || unit == 0 || unit > raid.RegionBytes {
				return nil, fmt.Errorf("parameter unit %q: choose a power of two from 4KiB to 1MiB", value)
			}
			p.layout.UnitBytes = int(unit)
		case "domain":
			p.domain = membership.FailureDomain(value)
		case "class":
			if p.diskClass = membership.DiskClass(value); p.diskClass.Specific() && p.diskClass.Valid() != nil {
				return nil, fmt.Errorf("parameter class: %s", refusal.ForPeople(p.diskClass.Valid().Error()))
			}
		case "thin", "strict", encryptedKey, "protected":
			on, err := strconv.ParseBool(value)
			if err != nil {
				return nil, fmt.Errorf("parameter %s %q: write true or false", key, value)
			}
			*switches[key] = &on
		case "clone":
			p.clone = value
			if value != cloneCopy && value != cloneLinked && value != cloneFlatten {
				return nil, fmt.Errorf("parameter clone %q: choose copy, linked or flatten", value)
			}
		case "trashPeriod":
			if _, err := service.ParseTrashPeriod(0, value); err != nil {
				return nil, fmt.Errorf("parameter trashPeriod: %s", refusal.ForPeople(err.Error()))
			}
			p.trashPeriod = value
		case "className": // Kubernetes does not pass it on
			p.claim[LabelClass] = value
		default:
			if strings.HasPrefix(key, "replicate") {
				if err := p.replication.parse(key, value); err != nil {
					return nil, err
				}
			} else if label := claimLabels[key]; label != "" && value != "" {
				p.claim[label] = value
			} else if !strings.HasPrefix(key, kubernetesKeys) {
				return nil, fmt.Errorf("unknown parameter %q: there are layout, unit, domain, class, thin, clone, "+
					"strict, encrypted, protected, trashPeriod, replicateTo and className", key)
			}
		}
	}
	trial := membership.Create{Name: "trial", SizeBytes: mib, Domain: p.domain,
		Layout: raid.Layout{K: max(p.layout.K, 1), M: p.layout.M, UnitBytes: cmp.Or(p.layout.UnitBytes, defaultUnit)}}
	if err := cmp.Or(trial.Valid(), p.claim.Valid(), p.replication.check()); err != nil {
		return nil, fmt.Errorf("parameters: %s", refusal.ForPeople(err.Error()))
	}
	return p, nil
}

func (p *parameters) encrypts() bool { return p.encrypted != nil && *p.encrypted }

// match says how a volume differs from what the parameters ask for.
func (p *parameters) match(v *report.VolumeStatus) error {
	if layout := p.layout.Shards(); p.layout.K != 0 && layout != v.Layout {
		return fmt.Errorf("%s has the layout %s, not %s", v.Address, v.Layout, layout)
	}
	if p.layout.UnitBytes != 0 && p.layout.UnitBytes != v.UnitBytes {
		return fmt.Errorf("%s has a unit of %d bytes, not %d", v.Address, v.UnitBytes, p.layout.UnitBytes)
	}
	if p.domain != "" && p.domain != v.Domain {
		return fmt.Errorf("%s has the failure domain %s, not %s", v.Address, v.Domain, p.domain)
	}
	if p.diskClass != "" && p.diskClass != v.Class {
		return fmt.Errorf("%s has the class %s, not %s", v.Address, v.Class, p.diskClass)
	}
	if p.strict != nil && *p.strict != v.Strict {
		return fmt.Errorf("%s has strict=%t", v.Address, v.Strict)
	}
	if p.encrypted != nil && *p.encrypted != Encrypted(v.Labels) {
		return fmt.Errorf("%s has encrypted=%t", v.Address, Encrypted(v.Labels))
	}
	if p.thin != nil && *p.thin != v.Thin {
		return fmt.Errorf("%s has thin=%t", v.Address, v.Thin)
	}
	return nil
}
