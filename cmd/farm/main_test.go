package main

import (
	"os"
	"testing"

	"farm/internal/credential"
	"farm/internal/work/problem"
	"farm/internal/worker"
)

// farmEnv makes the test binary run as farm, so that tests can start real nodes without a
// build.
const farmEnv = "FARM_TEST_AS_COMMAND"

func TestMain(m *testing.M) {
	worker.Child()
	if addr := os.Getenv(handlersEnv); addr != "" {
		serveHandlers(addr)
	}
	if os.Getenv(farmEnv) != "" {
		problem.ProvokeBug = schedulerBugs[os.Getenv(bugEnv)]
		main()
	}
	// Commands must not find the farm at which the user is logged in.
	config, err := os.MkdirTemp("", "farm-config-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(config)
	os.Setenv(credential.ConfigVariable, config)
	m.Run()
}
