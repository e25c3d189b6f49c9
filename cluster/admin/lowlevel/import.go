package lowlevel

import "fmt"

// ImportSnapshot returns the name of the snapshot as which "volume import" sends an image to
// PathReceive. It contains a part of the snapshot's id, which is given in hexadecimal, so a node
// can tell an import from the transfer of a user's snapshot.
func ImportSnapshot(id string) string { return fmt.Sprintf("import-%.8s", id) }
