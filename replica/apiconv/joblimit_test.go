package apiconv

import (
	"testing"

	"farm/internal/work/taskopts"
	"farm/scheduler/record"
)

func TestClientsKnowTheLimitOfConcurrency(t *testing.T) {
	if taskopts.MaxConcurrency != record.MaxJobConcurrency {
		t.Error("clients and the scheduler have different rules")
	}
}
