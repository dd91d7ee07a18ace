// Package examples contains the examples that need no checkout of farm, for "farm example". Its
// tests run all examples and pages like a reader.
package examples

import "embed"

// Files has a folder for each example of All.
//
//go:embed wordcount/wordcount.go wordcount/texts.jsonl
//go:embed pi/pi.go pi/seeds.jsonl
//go:embed namespaces/run.sh
//go:embed loganalysis/loganalysis.go loganalysis/generate.awk loganalysis/run.sh
//go:embed weather/clean weather/analyse weather/total weather/run.sh weather/raw
//go:embed etl/etl.go etl/orders.csv etl/run.sh
//go:embed crawler-sim/crawler.go crawler-sim/start.jsonl
//go:embed regression/run.sh
//go:embed heat/strip.go heat/run.sh
//go:embed descent/model.go descent/shard.go descent/run.sh
//go:embed stencil/run.sh stencil/strip/strip.go
//go:embed accounts/bank/bank.go
var Files embed.FS

// Example describes a folder of Files.
type Example struct {
	Name    string
	Shows   string
	Command string // shell command that runs the example in the folder with its files
}

// All lists the examples, the simplest first.
var All = []Example{
	{"wordcount", "a function over many texts, with a fold", "farm map --call Count --fold total:Merge --in texts.jsonl wordcount.go"},
	{"pi", "many independent calculations, with a fold", "farm map --call Samples --fold pi:Add --in seeds.jsonl pi.go"},
	{"namespaces", "code and variables in four namespaces at once", "sh run.sh"},
	{"loganalysis", "a log file with damaged lines", "sh run.sh"},
	{"weather", "a pipeline of three scripts", "sh run.sh"},
	{"etl", "steps that depend on each other, a failure, a retry", "sh run.sh"},
	{"crawler-sim", "a job that grows while it runs", "farm map --call Start --fold index:Add --in start.jsonl crawler.go"},
	{"regression", "matrices of gonum in a namespace", "sh run.sh"},
	{"heat", "namespaces that exchange messages, as with MPI", "sh run.sh"},
	{"descent", "shared parameters, a barrier and a reduction", "sh run.sh"},
	{"stencil", "a compiled program with methods and messages; needs Go", "sh run.sh"},
	{"accounts", "a deployed service; needs Go", "farm deploy --ns 'acct-*=Account' ./bank && farm call acct-7 Account.Deposit 100"},
}
