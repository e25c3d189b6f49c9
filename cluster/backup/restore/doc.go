// Package restore turns backups into new volumes: one volume, a group, or a whole site. Commands
// and the backup agent both use it. They choose the backups, and print the results.
//
// A restore has two phases. NewPlan (plan.go) changes nothing. It decides each volume's properties
// (volume.go), address (addresses.go) and access (hosts.go), checks the space (space.go), and lists
// every difference from the original. Plan.Run (run.go) then creates the volumes, fills them, and
// restores groups, attachments and schedules (schedules.go).
//
// # Where a restore retries
//
// There is one retry loop: backup.Retry, in cluster/backup/retry.go. errors.go beside it decides
// which failures are temporary. Reads from the repository call it in download.go there, and
// requests to the cluster call it in run.go here.
//
// # How a restore resumes
//
// All of its state is in the cluster. A new volume is marked with the id of its backup, stays
// closed to hosts until it is complete, and stores a checkpoint with its data: see backup.Target.
// Every other step is idempotent. So a repeated command or another agent just plans and runs again.
package restore
