package clustertime

// DaysIntoMonth converts days since 1970, because pure code cannot import package time. It counts
// years from March, so that leap days come last and each five months have 153 days.
func DaysIntoMonth(days int64) int64 {
	ofCentury := (4*(days+719468) + 3) % 146097 / 4
	ofYear := (4*ofCentury + 3) % 1461 / 4
	return (5*ofYear + 2) % 153 / 5
}
