package csi

// The labels in which the CSI driver describes a volume's Kubernetes claim.
const (
	LabelClaim     = "kubernetes.claim"
	LabelNamespace = "kubernetes.namespace"
	LabelClass     = "kubernetes.class"
	// LabelUse has the file system or UseBlock, and then the access modes, separated by spaces.
	LabelUse = "kubernetes.use"
)

// How a claim is used, if not with a named file system.
const (
	UseBlock   = "block"   // without a file system
	UseDefault = "default" // with the driver's default file system
)
