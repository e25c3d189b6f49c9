package daemon

import "os"

// chartNamespace is the Kubernetes namespace in which the Helm chart runs this node, or "".
func chartNamespace() string { return os.Getenv("CLADE_POD_NAMESPACE") }
