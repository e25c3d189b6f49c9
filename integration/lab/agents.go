package lab

import (
	"fmt"
	"os"
)

// agentsName marks the processes of a lab's backup agents.
const agentsName = "backup-agents"

// StartBackupAgents gives each node a backup agent, until the lab goes down. The agents run outside
// of the nodes' network namespaces, so they reach the same S3 servers as the caller. They talk only
// to their own node, and so stop working while that is down.
func (l *Lab) StartBackupAgents() error {
	for i := range l.Nodes {
		name := l.Nodes[i].Name
		log, err := os.Create(l.path(name, "backup-agent.log"))
		if err != nil {
			return fmt.Errorf("lab: %w", err)
		}
		cmd := l.command(agentsName, append([]string{"backup", "agent"}, l.via(name)...))
		cmd.Stdout, cmd.Stderr = log, log
		err = cmd.Start()
		_ = log.Close() // only the agent writes to it
		if err != nil {
			return fmt.Errorf("lab: start the backup agent of %s: %w", name, err)
		}
		go reap(cmd)
	}
	return nil
}
