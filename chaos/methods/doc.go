// Package methods tests the methods of programs on a farm of real nodes. Its oracle is package
// model in the process of the test.
package methods
