// Package pace decides how much the signs of life slow down in a farm with many workers. The leader
// then receives about as many heartbeats from a thousand idle workers as from a few hundred.
package pace

const (
	// Few is the greatest number of workers that have the usual heartbeats and leases.
	Few = 256
	// MaxFactor is the greatest result of Factor. Heartbeats must stay more frequent than the pings
	// that gRPC would otherwise send.
	MaxFactor = 16
)

// Factor returns the number by which heartbeats, leases and similar periods are multiplied. It doubles
// with the number of workers, so it rarely changes.
func Factor(workers int) int {
	factor := 1
	for factor < MaxFactor && workers > factor*Few {
		factor *= 2
	}
	return factor
}

// Slowest returns the greatest factor that Next keeps for a number of workers.
func Slowest(workers int) int { return Factor(workers + workers/3) }

// Next returns the factor that follows the current one. It falls later than it rises, so that a worker
// that comes and goes does not change it each time.
func Next(current, workers int) int { return min(max(current, Factor(workers)), Slowest(workers)) }
