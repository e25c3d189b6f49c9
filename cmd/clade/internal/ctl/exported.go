package ctl

// Token returns the token for https, from the environment.
func Token() (string, error) { return apiToken("") }
