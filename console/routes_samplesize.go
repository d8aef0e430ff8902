package console

// sampleSizeRoutes returns the route of the sample size calculator.
func sampleSizeRoutes() map[string]handler {
	return map[string]handler{
		"GET power": servePower,
	}
}
