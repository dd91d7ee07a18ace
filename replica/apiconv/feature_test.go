package apiconv

import (
	"testing"

	"farm/internal/work/feature"
	"farm/scheduler"
)

// Clients take the level of a feature from their table, and the scheduler from its own constants.
func TestClientsKnowTheLevelsOfTheScheduler(t *testing.T) {
	for f, level := range map[feature.Feature]uint64{
		feature.Transactions:    scheduler.Transactions,
		feature.StatedKinds:     scheduler.StatedKinds,
		feature.Resources:       scheduler.Resources,
		feature.Reservations:    scheduler.Reservations,
		feature.Resuming:        scheduler.WholeJobs,
		feature.Trials:          scheduler.DividedTasks,
		feature.Concurrency:     scheduler.JobLimits,
		feature.JobRules:        scheduler.JobRules,
		feature.JobRemoval:      scheduler.RemovedJobs,
		feature.RetryTimeout:    scheduler.ContinuedRetries,
		feature.FailedFiles:     scheduler.AccountedFiles,
		feature.Here:            scheduler.ClientFolders,
		feature.Reuse:           scheduler.ReusedResults,
		feature.WorkerStop:      scheduler.ReturningWorkers,
		feature.TokenRenewal:    scheduler.RenewedTokens,
		feature.PlainBundles:    scheduler.PlainBundles,
		feature.RaisedLimits:    scheduler.RaisedLimits,
		feature.Receipts:        scheduler.Receipts,
		feature.NamedFiles:      scheduler.NamedFiles,
		feature.LargeFiles:      scheduler.LargeFiles,
		feature.HeldJobs:        scheduler.HeldJobs,
		feature.RaisedRetries:   scheduler.RaisedRetries,
		feature.Speculation:     scheduler.Speculation,
		feature.WaitingHandlers: scheduler.WaitingHandlers,
		feature.Methods:         scheduler.Methods,
		feature.LargeMessages:   scheduler.LargeMessages,
		feature.TokenHandOver:   scheduler.InheritedWork,
		feature.RemovingCommits: scheduler.RemovingCommits,
		feature.OwnAllocations:  scheduler.OwnAllocations,
		feature.Deployments:     scheduler.Deployments,
	} {
		if f.Level() != level {
			t.Errorf("feature %d has level %d in the scheduler, but clients say: %v", f, level, f.Refusal())
		}
	}
}
