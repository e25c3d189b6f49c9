package report

import "strings"

// AdviseKubectl rewrites advice for systemd, for nodes that the Helm chart runs in a namespace.
func AdviseKubectl(namespace string, lists ...[]Problem) {
	kubectl := "kubectl -n " + namespace + " "
	describe := kubectl + "describe pods -l app=clade-node"
	logs := kubectl + "logs -l app=clade-node --prefix"
	replacer := strings.NewReplacer(
		"on that machine: systemctl start clade", "start or uncordon that machine, and check its pod: "+describe,
		"on each: systemctl start clade", "check their machines and pods: "+describe,
		"on that machine: systemctl disable --now clade", "delete it from the chart's machines, and upgrade",
		"systemctl start clade@", "systemctl start clade@", // the chart runs no additional nodes
		"systemctl start clade", describe,
		"systemctl restart clade", kubectl+"delete pod POD",
		"systemctl kill -s INT clade", kubectl+"exec POD -- sh -c 'kill -INT 1'",
		"systemctl status clade-backup-agent", logs+" -c backup",
		"journalctl -u clade", logs,
	)
	for _, list := range lists {
		for i := range list {
			list[i].Do = replacer.Replace(list[i].Do)
			list[i].fallback = replacer.Replace(list[i].fallback)
		}
	}
}
