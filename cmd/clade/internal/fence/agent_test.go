package fence

import (
	"strings"
	"testing"
)

const allOn = `a on -n a => 0 Success: ON
	b on -n b => 0
	c on -n c => 0`

// stories name the back ends that they hold for.
var stories = []struct{ name, backends, text string }{
	{"a fenced host stays out until it reboots", "api reservation", allOn + `
		b on -n b => 0
		b check => 0
		b monitor => 0
		a status -n b => 0 Status: ON
		a off -n B => 0 Success: OFF
		a off -n b => 0 Success: OFF
		a status -n b => 2 Status: OFF
		a check => 0
		b check => 2 has to restart
		b on -n b => 1 restart it
		b on -n b --volumes v2 => 1 restart it
		b off -n a => 1
		b monitor => 1 cannot fence
		writers ac
		reboot b
		b check => 0
		b off -n a => 1
		b on -n b => 0
		b check => 0
		writers abc`},
	{"a partial fence", "api reservation", allOn + `
		a off -n b --volumes v2 => 0
		a status -n b => 0 Status: ON
		b check => 2
		b on -n b => 1 restart it
		a off -n b => 0
		writers ac`},
	{"wrong options", "api reservation", allOn + `
		a off -n a => 1 does not fence itself
		a off -n b.example,c => 1 one host at a time
		a monitor --volumes v3 => 1
		a monitor --volumes , => 1 no volume
		a off -n b --reset-volume v3 => 1
		a off -n b --reset-volume v1 --via api => 1 needs via=reservation
		a off -n b --reset-wait 3601 => 1 at most 3600
		a monitor --via mask => 1 choose api or reservation
		writers abc`},
	{"unknown names", "api reservation", allOn + `
		a off -n bb => 1 there is no host
		a off -n 192.0.2.12 => 1 there is no host
		a status -n bb => 1 there is no host
		writers abc`},
	{"off works whenever monitor has succeeded", "api reservation", `
		a monitor => 0
		a off -n b => 0
		c on -n c => 0
		writers ac`},
	{"a volume is not listed", "api reservation", allOn + `
		a monitor --volumes v1 => 0 also share v2,
		a on -n a --volumes v1 => 0 also share v2,
		a off -n b --volumes v2 => 0 also share v1,`},
	{"a detached host", "api reservation", allOn + `
		detach b
		b check => 2
		b on -n b => 1
		b monitor => 1
		a status -n b => 2
		a off -n b => 0`},
	{"a fenced host resets although it has mounted nothing", "api reservation", allOn + `
		unmount
		a off -n b => 0
		b check => 2`},
	{"an idle volume is detached", "api reservation", allOn + `
		unmount
		detach b v2
		b check => 0
		mount
		b check => 2`},
	{"all hosts lose their last volume", "api reservation", allOn + `
		unmount
		detach a
		detach b
		detach c
		b check => 0
		mount
		b check => 2`},
	{"a volume is retired", "api reservation", allOn + `
		b on -n b --volumes v1 => 0
		detach b v2
		disconnect
		b check => 0
		mount
		b check => 2 has to restart
		disconnect
		a off -n b --volumes v1 => 0
		b check => 2`},
	{"a retired volume returns", "api", allOn + `
		b on -n b --volumes v1 => 0
		detach b v2
		b on -n b => 1 restart it
		attach b v2
		b on -n b => 0
		detach b v2
		b check => 2`},
	{"two fence devices", "api", `
		b on -n b --volumes v1 => 0
		b on -n b --volumes v2 => 0
		detach b v1
		b check => 2`},
	{"a volume is renamed", "api", allOn + `
		rename-v1
		a monitor => 1 which was the name of e7.1
		a off -n b => 0
		writers ac
		reboot a
		a off -n c => 1 no volume`},
	{"a name passes to another volume", "api", allOn + `
		rename-v1
		create-v1
		a on -n a => 0
		a off -n b => 0
		writers ac
		b check => 2
		b on -n b --volumes v1 => 1 restart it
		detach a old
		a off -n c => 1
		detach c old
		a on -n a => 0
		a check => 0
		a monitor => 0
		a off -n c => 0
		writers a`},
	{"a host that was never attached", "api", allOn + `
		add-host d
		a off -n d => 1 never attached
		a off -n d => 1 never attached
		a off -n b => 0
		c off -n b => 0
		a off -n d => 1 never attached
		attach d v1
		a off -n d => 0`},
	{"an administrator unfences", "api", allOn + `
		a off -n b => 0
		laptop on -n b => 0
		b on -n b => 0
		writers abc`},
	{"on fails halfway", "api", `
		refuse-last-volume
		b on -n b => 1
		a off -n b => 0
		b check => 2
		b on -n b => 1 restart it`},
	{"a host has mounted the volume without on", "api", `
		mount
		a off -n b => 0
		b on -n b => 1 restart it
		a on -n b => 0`},
	{"a fenced host under another name", "api", allOn + `
		a off -n b => 0
		b on -n b --self other => 1 restart it
		b off -n a --self other => 1
		writers ac`},
	{"a machine registers only itself", "reservation", `
		a list => 1 pcmk_host_list
		a on -n b => 1 only unfence itself
		a on -n A.example => 0
		b on -n a --self a => 1 another machine under this name
		b on -n bob --self bob => 0
		writers ab
		a off -n bob => 0
		a off -n bob => 0
		writers a`},
	{"a cleared reservation", "reservation", allOn + `
		a off -n c => 0
		clear
		c on -n c => 1 restart it
		c off -n a => 1
		c check => 2
		b monitor => 1 run the action on
		a on -n a => 0
		writers ab
		b check => 0
		b on -n b => 0
		clear
		a off -n b => 0
		b on -n b => 1 restart it
		writers a`},
	{"a switchover and back", "reservation", allOn + `
		unmount
		detach b
		b check => 0
		clear
		a on -n a => 0
		attach b
		b check => 0
		b on -n b => 0
		writers abc`},
	{"a foreign key", "reservation", `
		foreign-key c
		` + allOn + `
		a monitor => 0
		a off -n b => 0
		a off -n c => 0
		writers a`},
}

func TestAgent(t *testing.T) {
	for _, story := range stories {
		for via := range strings.FieldsSeq(story.backends) {
			t.Run(story.name+"/"+via, func(t *testing.T) {
				newSite(t, via).play(story.text)
			})
		}
	}
}
