package check

import (
	"encoding/json"
	"sync"
)

// fittedInputs has, by position, the inputs that were converted to fit the parameters of the map's
// function, such as "7" to 7. It is safe for concurrent use. It is not a sync.Map, whose generic
// code Go would compile again in each package that imports tasks.
type fittedInputs struct {
	mu         sync.Mutex
	byPosition map[uint64]json.RawMessage
}

func (f *fittedInputs) put(position uint64, input json.RawMessage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byPosition == nil {
		f.byPosition = map[uint64]json.RawMessage{}
	}
	f.byPosition[position] = input
}

// replace puts the converted forms into a list of consecutive inputs.
func (f *fittedInputs) replace(first uint64, inputs []json.RawMessage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range inputs {
		if fitted, ok := f.byPosition[first+uint64(i)]; ok {
			inputs[i] = fitted
		}
	}
}

// forget removes the converted forms of consecutive inputs.
func (f *fittedInputs) forget(first uint64, count int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range uint64(count) {
		delete(f.byPosition, first+i)
	}
}
