package tasks

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"farm/internal/agent"
	"farm/internal/base/text/plainjson"
	"farm/internal/tables/records"
	stagearguments "farm/internal/value/arguments"
	"farm/internal/work/mapjob"
)

// In a stage of a pipeline, a handler gets the products of earlier jobs, which are their results,
// in place of an input. This file fetches them and converts them to the handler's input type.

// stageInput describes the input of a handler, for the products of earlier jobs. The zero value
// belongs to a handler that reads JSON itself, and gets the results as their jobs have stored them.
type stageInput struct {
	parameter    func() *records.Type        // returns the type of the input
	checkNumbers func(json.RawMessage) error // refuses integers that this type would round
}

func stageInputOf[In any]() stageInput {
	parameter := sync.OnceValue(func() *records.Type { return records.TypeOfReflected(reflect.TypeFor[In]()) })
	return stageInput{parameter: parameter, checkNumbers: checkLongIntegers[In]}
}

// readProducts replaces the input of an attempt in a stage by the products of the earlier jobs.
func (a *assignment) readProducts() error {
	if len(a.Assign.Feeds) == 0 { // the task's job follows no earlier jobs
		return nil
	}
	input, err := a.convertProducts()
	a.runner.agent.Lock() // runner.detach reads these fields
	a.input, a.lacksInput = input, err != nil
	a.runner.agent.Unlock()
	if _, isFinal := errors.AsType[mapjob.InputError](err); isFinal {
		return DoNotRetry(err)
	}
	return err
}

// convertProducts fetches the products from the leader, and returns them as the handler's input.
func (a *assignment) convertProducts() (json.RawMessage, error) {
	products, err := a.runner.agent.ReadArguments(a.ctx, a.Attempt, agent.Wanted{Results: true})
	if err != nil {
		return nil, err
	}
	if refusal := products.Refused[0]; refusal != nil { // the task of a handler has one input
		return nil, mapjob.InputError{TaskError: refusal}
	}
	var parameter *records.Type
	stage := a.handler.stage
	if stage.parameter != nil {
		parameter = stage.parameter()
	}
	input, err := stagearguments.NewConverter(&products.Stage, parameter, false /* strict */).Convert(products.Inputs[0])
	if err != nil { // the attempt can be retried, because a worker with a newer type may exist
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if stage.checkNumbers != nil {
		err = stage.checkNumbers(input.JSON)
	}
	return input.JSON, err
}

// checkLongIntegers returns an error if an interface in In would round an integer of an input.
func checkLongIntegers[In any](input json.RawMessage) error {
	var shape jsonShape
	shape.inspect(reflect.TypeFor[In](), true /* addressable */)
	if !shape.hasAny && shape.loss == nil {
		return nil
	}
	given := longIntegers(input)
	if len(given) == 0 {
		return nil
	}
	var in In
	if err := decodeInput(input, &in); err != nil {
		return err
	}
	decoded, _ := plainjson.Marshal(&in) // after an error no integer has arrived
	arrived := longIntegers(decoded)
	for number := range given {
		if !arrived[number] {
			return fmt.Errorf("%w: the handler would get %s rounded, as a float64: use a concrete type such as int64", ErrInvalid, number)
		}
	}
	return nil
}

// longIntegers returns the integers in JSON that have more digits than a float64 always keeps.
func longIntegers(j []byte) map[json.Number]bool {
	const exactDigits = 15
	integers := map[json.Number]bool{}
	for d := numberDecoder(j); ; {
		token, err := d.Token()
		if err != nil {
			return integers
		}
		if n, ok := token.(json.Number); ok && len(n) > exactDigits && !bytes.ContainsAny([]byte(n), ".eE") {
			integers[n] = true
		}
	}
}
