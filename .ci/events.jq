# These functions read the output of make, in which "go test -json" writes one event on each line.
# "go doc cmd/test2json" describes the events. Run them with jq -nRr.

def event: fromjson? | objects | select(.Action);
def text: .Output | rtrimstr("\n");
def ended: select(.Action == "pass" or .Action == "fail");

# progress prints the lines of make and of the compiler, and the result of each package with its time.
def progress:
	inputs | (event // {Action: "build-output", Output: .})
	| select(.Action == "build-output" or (.Output and .Test == null and (.Output | test("^(ok  |FAIL)\t"))))
	| text;

# failures prints the output of failed packages, except that of the tests that passed or were skipped.
# A test that hangs or panics has no result, so it is included.
def failures:
	foreach (inputs | event | select(.Package)) as $e ({};
		if $e.Action == "start" then .[$e.Package] = []
		else .[$e.Package][.[$e.Package] | length] = $e end;
		select($e.Action == "fail" and $e.Test == null) | .[$e.Package]
		| INDEX(.[] | select(.Action == "pass" or .Action == "skip"); .Test // "") as $fine
		| .[] | select(.Output and $fine[.Test // ""] == null) | text);

# slowest prints the slowest packages and tests. The time of a test excludes its parallel subtests.
def slowest:
	def top($title): "\n=== the slowest \($title)", (sort_by(-.Elapsed)[:20][] | "\(.Elapsed | round) s\t\(.Package) \(.Test // "")");
	[inputs | event | ended]
	| (map(select(.Test == null)) | top("packages")), (map(select(.Test and (.Test | contains("/") | not))) | top("tests"));

def skipped: select(.Action == "skip" and .Test);

# skipped_tests prints a pattern for "go test -run" that selects the skipped tests and subtests.
# A dot replaces each character that has a meaning in a pattern or in the shell.
def skipped_tests: [inputs | event | skipped | .Test | split("/") | map("^\(gsub("[^A-Za-z0-9_]"; "."))$") | join("/")] | join("|");

# skipping_packages prints the packages with such tests, in the order in which they began.
def skipping_packages:
	[inputs | event | select(.Action == "start"), skipped] | INDEX(.[] | skipped; .Package) as $skips
	| map(select(.Action == "start" and $skips[.Package]) | .Package) | join(" ");
