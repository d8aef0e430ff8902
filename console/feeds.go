package console

func feedRoutes(*console) map[string]handler { return nil }

func feedPlaces() []navEntry { return nil }
