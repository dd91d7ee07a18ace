package program

import (
	"testing"

	"farm/internal/program/protocol"
	"farm/internal/worker/internal/outcome"
)

func TestLimitOfResultsIsThatOfCells(t *testing.T) {
	if protocol.MaxResults != outcome.MaxLargeResults {
		t.Errorf("a program can return %d bytes, but a cell %d", protocol.MaxResults, outcome.MaxLargeResults)
	}
}
