package front

// Hurry says whether shards move as fast as they can, at the cost of initiators.
func (fr *Front) Hurry(on bool) { fr.pace.Fast = on }
