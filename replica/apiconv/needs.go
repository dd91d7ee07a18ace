package apiconv

// Some work has a need level:N, which every worker meets. Such needs are a part of the stored form
// of a task or deployment: the scheduler reads some of them as marks, and compares the others when
// a request is repeated. So these numbers never change.
const (
	methodLevel       = 6  // marks the call of a method
	largeMessageLevel = 6  // marks a message whose arguments are its attached input
	deploymentLevel   = 7  // of each deployment
	ownSlotsLevel     = 8  // of a deployment with slots
	engineLevel       = 10 // of a task with a default engine
)
