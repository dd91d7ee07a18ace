package apiconv

import (
	"testing"

	"farm/internal/work/taskopts"
	"farm/scheduler"
)

func TestClientsKnowTheLimitOfConcurrency(t *testing.T) {
	if taskopts.MaxConcurrency != scheduler.MaxJobConcurrency {
		t.Error("clients and the scheduler have different rules")
	}
}
