package leaderstream

// This file decides how much heartbeats slow down in a farm with many workers. The leader then
// receives about as many heartbeats from a thousand idle workers as from a few hundred.

const (
	// FewWorkers is the greatest number of workers that have the usual heartbeats and leases.
	FewWorkers = 256
	// MaxPace is the greatest result of Pace. Heartbeats must stay more frequent than the pings
	// that gRPC would otherwise send.
	MaxPace = 16
)

// Pace returns the number by which heartbeats, leases and similar periods are multiplied. It
// doubles with the number of workers, so it rarely changes.
func Pace(workers int) int {
	factor := 1
	for factor < MaxPace && workers > factor*FewWorkers {
		factor *= 2
	}
	return factor
}

// SlowestPace returns the greatest factor that NextPace keeps for a number of workers.
// It is the pace for a third more workers.
func SlowestPace(workers int) int { return Pace(workers + workers/3) }

// NextPace returns the factor that follows the current one. It falls later than it rises, so that a
// worker that comes and goes does not change it each time.
func NextPace(current, workers int) int {
	return min(max(current, Pace(workers)), SlowestPace(workers))
}
