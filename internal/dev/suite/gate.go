package main

import "slices"

// choice selects tests of a package. It has at most one of its two lists.
type choice struct {
	only   []string
	except []string
}

func (c choice) has(test string) bool {
	if c.only != nil {
		return slices.Contains(c.only, test)
	}
	return !slices.Contains(c.except, test)
}

// gateChoices lists the packages whose long tests take too long for the gate. The gate keeps each kind of work
// from end to end, the stored data of all releases, and mixed farms with the last release. It leaves out large
// sizes, long waits, and further builds of farm or of the standard library.
var gateChoices = map[string]choice{
	"farm/bench":          {only: []string{"TestInitializationIsCheap"}},
	"farm/chaos":          {except: []string{"TestHostileCells", "TestLoopsOfALargeGroup", "TestPlannedEnds", "TestStretches"}},
	"farm/chaos/features": {except: []string{"TestClocksRecover"}},
	"farm/chaos/moved":    {only: []string{"TestLostWorkerChangesNothing", "TestTasksSubmitTasks"}},
	"farm/chaos/sim":      {except: []string{"TestMutations"}},
	"farm/cmd/farm": {only: []string{
		"TestBackupOfALocalFarm", "TestCallsOfDeployedMethods", "TestCommandsOnARealFarm", "TestDeploymentsOnARealFarm", "TestDev",
		"TestServiceOnARealFarm", "TestToolsExplainAnObject", "TestFilesOnARealFarm", "TestJobsOnARealFarm",
		"TestDevKillsNodes", "TestExamplesOfVerbs", "TestLoopsOnARealFarm", "TestStoreEveryOnARealFarm", "TestNodeNamesLimits",
		"TestLocalFarmOfOneCommand", "TestSecuredFarm", "TestSettingAgainRepairs", "TestStepsOnARealFarm",
		"TestEngineSetting", "TestMessagesKeepTheirOrderWhenRoundsReturnToTheLog", "TestScriptStartsAgain", "TestWayBackAfterACommand",
		"TestValuesOnARealFarm", "TestVerbsTakeGroups", "TestWorkerFindsFarmDev", "TestWorkerMachine",
	}},
	"farm/compat": {only: []string{
		"TestMixedVersions", "TestReleasedAPI", "TestReleasedBackups", "TestReleasedData", "TestSecuredData", "TestStoredChunks",
		"TestStoredChunksInABackup", "TestStoredJobs", "TestStoredJobsInABackup", "TestStoredRetention", "TestStoredWork",
		"TestStoredWorkInABackup", "TestStoredState", "TestStoredStateInABackup", "TestStoredWaitEnds",
		"TestStoredDeployment", "TestStoredDeploymentInABackup", "TestGoValues", "TestGeneratedUses",
		"TestStoredReplies", "TestStoredRepliesInABackup", "TestStoredLoops", "TestStoredLoopsInABackup", "TestOpenWorkAcrossAnUpgrade",
		"TestStoredStretches", "TestStoredStretchesInABackup",
	}},
	"farm/dashboard":      {only: []string{"TestFromTheOverviewToTheCause", "TestLinkWorksOnce", "TestOverviewShowsLoops", "TestPageOfALoop", "TestRightsOfTheToken", "TestShownCommandsWork"}},
	"farm/engine/fuzzgen": {except: []string{"FuzzPrograms", "TestPrograms", "TestProgramsAsCells"}},
	"farm/examples": {except: []string{
		"TestExamples", "TestExamplesSurviveTheirLeader", "TestFoldsOfFolders", "TestOperatePages", "TestPagesOnAFarm",
		"TestReadmeOnYaegiAndBoltDB",
	}},
	"farm/examples/accounts":               {except: []string{"TestTenThousandAccounts"}},
	"farm/examples/billing":                {except: []string{"TestProduction"}},
	"farm/examples/magnet":                 {except: []string{"TestShowcase"}},
	"farm/examples/tickets":                {except: []string{"TestLargeSale"}},
	"farm/cmd/farm/internal/front/httpapi": {only: []string{"TestInterfacesAgree", "TestRoutes"}},
	"farm/cmd/farm/internal/front/jupyter": {only: []string{
		"TestCompletionAndInspection", "TestGroupComputesLikeOneProcess", "TestInterrupt", "TestLoopOfANotebook", "TestMap", "TestOutputAndErrors",
		"TestNotebookStartsAgain",
	}},
	"farm/internal/run/program/deploycheck": {except: []string{"TestEditsOfMessages"}},
	"farm/internal/run/program/gobuild": {only: []string{
		"TestCheckCall", "TestErrorsNameTheUsersCode", "TestProgramsGetTheRuntimeInsteadOfTheLibrary", "TestSameSourceGivesSameBytes",
	}},
	"farm/internal/run/sandbox": {except: []string{
		"TestKernelOfRHEL9", "TestOldestKernel", "TestOldKernelWithoutTheSandbox", "TestRulesHoldInThePackagedService",
	}},
	"farm/namespace/live":       {only: []string{"TestFailuresChangeNothing", "TestWarmEqualsRestored"}},
	"farm/packaging/monitoring": {except: []string{"TestWithPrometheus"}},
	"farm/replica": {only: []string{
		"TestAnyNodeTakesAnyCall", "TestPatternsHideObjects", "TestRestore", "TestSteps", "TestTransactions", "TestVariablesSurviveRestart",
		"TestVerifyFindsDamage",
	}},
	"farm/replica/apiconv":         {except: []string{"TestBrokenFoldGivesUp"}},
	"farm/replica/consensus":       {except: []string{"TestLargeLog"}},
	"farm/worker":                  {except: []string{"TestBombs", "TestSignalsToAllProcessesInAnyOrder"}},
	"farm/worker/internal/program": {only: []string{"TestCheckpoints", "TestConformanceOfValues", "TestGeneratedStretchesOfMethods", "TestOnlyAutomaticBatchesYield", "TestSubtasks", "TestReadThatWritesLeavesNoTrace", "TestReadsBesideCallsAreLinearizable", "TestAbandonedReadsEndAndAreAProblem", "TestReadAfterAChangeUsesTheFieldsOfTheCall", "TestChangeEmptiesTheCacheOfReads"}},
}
