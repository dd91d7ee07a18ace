package kinds

// Limits of deployments that both clients and the scheduler check.
const (
	MaxServicePatterns = 16   // patterns of deployments that switch together
	MaxDeployedSlots   = 1000 // slots that a deployment can have for itself on each worker
)
