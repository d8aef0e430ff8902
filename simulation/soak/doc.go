// Package soak contains the soak test, which runs all features on one cluster while random faults occur. The test finds
// faults that need a combination of features, and resource leaks. Run it with make soak.
package soak
