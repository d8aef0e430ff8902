package console

// sampleSizeRoutes returns the route of the sample size calculator.
func sampleSizeRoutes() map[string]Handler {
	return map[string]Handler{
		"GET power": servePower,
	}
}
