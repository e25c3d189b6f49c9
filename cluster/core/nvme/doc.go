// Package nvme encodes and decodes the part of NVMe over TCP that Clade uses. It is pure, and makes
// no decisions: those are in package target.
//
// A connection carries protocol data units (pdu.go), which contain commands (command.go,
// fabrics.go), their data (identify.go, logpage.go, chap.go) and their completions (completion.go).
// Abbreviations in capitals are the field names of the NVMe specifications.
package nvme
