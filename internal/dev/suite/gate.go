package main

import "slices"

// costlyPackages lists the packages whose short tests take much longer to build than to run, because they link
// most of farm or need large modules. The gate runs these tests in place of the part short.
var costlyPackages = []string{
	"farm/bench",
	"farm/chaos/sshd",
	"farm/cmd/farm",
	"farm/cmd/farm/internal/node",
	"farm/compat",
	"farm/compat/oracle",
	"farm/dashboard",
	"farm/embedded",
	"farm/engine/bench",
	"farm/engine/fuzzgen",
	"farm/internal/frontend/assist",
	"farm/internal/httpapi",
	"farm/internal/jupyter",
	"farm/internal/tables/tablefile",
	"farm/localfarm",
	"farm/namespace/gotest",
	"farm/worker/internal/comparison",
	"farm/worker/internal/program",
}

// choice selects the long tests of a package that the gate runs. It has one of its two lists.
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
	"farm/chaos":          {except: []string{"TestHostileCells"}},
	"farm/chaos/features": {except: []string{"TestClocksRecover"}},
	"farm/chaos/moved":    {only: []string{"TestLostWorkerChangesNothing", "TestTasksSubmitTasks"}},
	"farm/chaos/sim":      {except: []string{"TestMutations"}},
	"farm/cmd/farm": {except: []string{
		"TestBatchingChangesNoOutcome", "TestCheckpointsSurviveKills", "TestDeclaredTypesOfAProgram", "TestExamplesOfVerbs",
		"TestFilesOfACheckpointOutliveTheirWorker", "TestFunctionsReceiveThePreview", "TestHistories", "TestJobsGiveTheirSpaceBack",
		"TestLargeMapSurvives", "TestLongTaskNeedsALongLifetime", "TestNodeHoldsLargeVariables", "TestNodesHoldWaitingInputs",
		"TestNodesOnARealFarm", "TestRetryOfAJob", "TestRulesOfJobs",
		"TestRunningAgainRepairs", "TestSignalledMachinesUseNoRetry", "TestSlowNameServer", "TestSSH", "TestStoppedLeaderReturnsItsAttempts",
		"TestStoppedWorkersCostNothing", "TestTaskOutlivesLifetimes", "TestWorkerEndsByItself", "TestWorkerMachinesSurviveFaults",
	}},
	"farm/compat": {except: []string{
		"TestMethodsDuringAnUpgrade",
		"TestFailureLimitsWaitForTheUpgrade", "TestFoldDivisionWaitsForTheUpgrade", "TestHandOverOfTokensWaitsForTheUpgrade",
		"TestHandlerRulesWaitForTheUpgrade",
		"TestHandlerMapWaitsForTheUpgrade", "TestJobRulesWaitForTheUpgrade", "TestJobsOfReleasesContinueWithTheirJSON",
		"TestJobsOfReleasesContinueWithTheirTables", "TestLargeBatchesWaitForTheUpgrade", "TestLargeFilesDuringUpgrade",
		"TestLargeVariablesWaitForTheUpgrade",
		"TestLedgerProgram", "TestMillProgram", "TestMixedGoVersions", "TestMixedVersionsOfOlderReleases",
		"TestMixedWorkersOfOlderReleases", "TestMoreWorkersWaitForTheUpgrade", "TestNewWorkerKeepsNamespacesReadable",
		"TestOldLeaderTakesBackARunningCell", "TestPatienceWaitsForTheUpgrade", "TestPressProgram", "TestRelayWaitsForTheUpgrade",
		"TestReleasedProgram", "TestReleasedProgramsTests", "TestRetentionAcrossUpgrade", "TestRetriesMoveAfterTheUpgrade",
		"TestRetriesOfOtherTokensWaitForTheUpgrade", "TestRightsAndIDsWaitForTheUpgrade", "TestScriptsOfARelease",
		"TestFailuresOnMachinesAcrossUpgrade",
		"TestUnknownGoVersion", "TestUpgradeKeepsWork", "TestValuesThatTheFourthReleaseCannotStore", "TestWaitingRulesNeedAllNodes",
		"TestValueRoadsWithTheFifthRelease", "TestWorkAcrossAnUpgrade", "TestYaegiValuesInInterfacesOnTheFourthRelease",
	}},
	"farm/dashboard":      {only: []string{"TestFromTheOverviewToTheCause", "TestLinkWorksOnce", "TestRightsOfTheToken"}},
	"farm/engine/fuzzgen": {except: []string{"FuzzPrograms", "TestPrograms", "TestProgramsAsCells"}},
	"farm/examples": {except: []string{
		"TestExamples", "TestExamplesSurviveTheirLeader", "TestFoldsOfFolders", "TestOperatePages", "TestPagesOnAFarm", "TestStart",
	}},
	"farm/examples/billing": {except: []string{"TestProduction"}},
	"farm/internal/jupyter": {except: []string{
		"TestFloodOfOutput", "TestKilledLeader", "TestLoadLargeTable", "TestMapOfLargeValues", "TestMapOutlivesItsKernel",
	}},
	"farm/internal/program/gobuild": {only: []string{"TestCheckCall", "TestErrorsNameTheUsersCode", "TestSameSourceGivesSameBytes"}},
	"farm/internal/sandbox": {except: []string{
		"TestKernelOfRHEL9", "TestOldestKernel", "TestOldKernelWithoutTheSandbox", "TestRulesHoldInThePackagedService",
	}},
	"farm/namespace/live":       {except: []string{"TestMemoryIsFlat", "TestZoo", "TestZooCellsSucceed"}},
	"farm/packaging/monitoring": {except: []string{"TestWithPrometheus"}},
	"farm/replica": {except: []string{
		"TestEveryFieldOfCalls", "TestFirstStartSurvivesEveryCrash", "TestForeignDataMakesNoDifference",
		"TestFullFarmRecoversAfterARemoval", "TestLargeValue", "TestLongCellOutlastsNetworkAndNodes", "TestMachineRunsEveryCell",
	}},
	"farm/replica/consensus":       {except: []string{"TestLargeLog"}},
	"farm/worker":                  {except: []string{"TestBombs", "TestSignalsToAllProcessesInAnyOrder"}},
	"farm/worker/internal/program": {except: []string{"TestConformanceOfLimits", "TestTroubleInLargeBatches"}},
}
