package check

import (
	"encoding/json"
	"testing"

	"farm/api"
	"farm/internal/tables/records"
	"farm/tasks/internal/job/describe"
)

func TestInputFilesGetsTheOriginalInput(t *testing.T) {
	const original = `"7"`
	var seen json.RawMessage
	m := &Plan{inputType: &records.Type{Kind: records.Integer, Name: "int", Bits: 64}, Map: &describe.Map{
		Spec:     &api.JobSpec{},
		Findings: &describe.Findings{},
		Inputs:   func(yield func(json.RawMessage, error) bool) { yield([]byte(original), nil) },
		InputFiles: func(input json.RawMessage) ([]string, error) {
			seen = input
			return nil, nil
		},
	}}
	inputs, stop := m.ReadInputs(t.Context())
	defer stop()
	fitted, err := inputs.Next(t.Context(), nil)
	if err != nil || string(fitted) != "7" {
		t.Fatalf("the job gets %s, %v", fitted, err)
	}
	if _, _, err := m.ScanInput(0, fitted); err != nil || string(seen) != original {
		t.Errorf("InputFiles gets %s, %v", seen, err)
	}
}
