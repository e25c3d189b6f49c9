package api

// The response to a dry run has HeaderPlan, an opaque digest of the effects that it describes. A
// change that sends this value as HeaderConfirm fails with CodeChanged, and does nothing, if it
// would now have an effect that the dry run did not describe. If a change of labels or groups is
// refused for its loss, that refusal serves as its dry run.
const (
	HeaderPlan    = "Clade-Plan"
	HeaderConfirm = "Clade-Confirm"
)
