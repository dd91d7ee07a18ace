// Package mutations proves that farm's tests can fail. It has only tests.
//
// A mutation is a deliberate fault in farm's source that breaks one promise. Each promise has a few
// mutations, and each mutation names the check of the simulator, the test or the scenario that must
// catch it. The checkout stays unchanged.
//
//	go test ./chaos/mutations                               check that the mutations fit the source
//	go test -tags slow -timeout 1h ./chaos/mutations        also check that each one is caught
//	go test -tags slow -v -run /fence ./chaos/mutations     the same for the mutations with that name
package mutations
