package api

// HeaderAcceptLoss with the value true confirms a change that deletes snapshots, recovery points
// or backups as a side effect, such as a lower retention. Without it or HeaderConfirm, such a
// change fails with an Error that has Loss.
const HeaderAcceptLoss = "Clade-Accept-Loss"
