package manual

import "strings"

// Examples are the command lines in the help of each verb. TestExamplesOfVerbs runs them.
var Examples = map[string][]string{
	"dev": {"farm dev", "farm dev -n 1 --dir /tmp/scratch"},
	"node": {"farm node --data /var/lib/farm --listen 10.0.0.1:7401 --raft 10.0.0.1:7400 --join 10.0.0.1:7401,10.0.0.2:7401,10.0.0.3:7401 --bootstrap-expect 3 --secret farm.secret",
		"farm node --data /var/lib/farm --label gpu=1 --label zone=west", "farm node --config /etc/farm/node.toml --check"},
	"worker": {"farm worker --join 10.0.0.1:7401 --token-file worker.token", "farm worker --join 10.0.0.1:7401 --token-file worker.token --slots 8 --label gpu=1",
		"farm worker --config /etc/farm/worker.toml --check"},
	"submit": {"farm submit -c '6*7'", "farm submit --ns sums --retries 2 hello.go", "farm submit --engine yaegi hello.go", "farm submit --file data.csv --arg column=3 hello.go",
		"farm submit --detach --delay 1h -c '1'", `farm submit --handler resize --json-input '{"file": "a.png"}'`, "farm submit --label gpu=1 hello.go",
		"farm submit --retries 5 --backoff 10s --deadline 1h hello.go", "farm submit --after 01ARZ3NDEKTSV4RRFFQ69G5FAV --after-finished -c '1'",
		"farm submit --queue mail --key example.org hello.go", "farm submit --unique report --unique-while 1h hello.go", "farm submit -o '{{.id}} took {{.attempt}} attempts' -c '1'",
		"farm submit --out-dir reports ./report -- --month 2026-11"},
	"dashboard":       {"farm dashboard", "farm dashboard --port 8080", "farm dashboard --url https://ops.example.com/farm/"},
	"example":         {"farm example", "farm example wordcount"},
	"manual":          {"farm manual | man -l -"},
	"backup":          {"farm backup farm.backup", "farm backup --key backup.pub --keep 14 /var/backups/farm"},
	"backup verify":   {"farm backup verify --key backup.key farm.backup"},
	"backup key":      {"farm backup key backup.key"},
	"restore":         {"farm restore farm.backup", "farm restore --data /var/lib/farm --secret new.secret farm.backup", "farm restore --ns sales --as sales-monday farm.backup"},
	"token authority": {"farm token authority"},
	"exec":            {"farm exec c0 'a := 10'", "farm exec --engine yaegi fresh 'a := 10'", "farm exec 'c{0..3}' 'len(xs)'"},
	"repl":            {"farm repl c0"},
	"map":             {"farm map --call Square --in numbers.jsonl squares.go", "farm map --call Square --fold sums:Add --in numbers.jsonl squares.go", "farm map --call Square --in numbers.jsonl --detach squares.go",
		"farm map --call Square --grid n=1..100 --with-inputs --out squares.csv squares.go", "farm map --call Thumb --files 'photos/**/*.jpg' --out-dir thumbs ./pictures"},
	"set":             {"farm set c0 a 10", `farm set 'c{0..3}' words '["one", "two"]'`},
	"get":             {"farm get c0 a", "farm get --type c0 a", "farm get 'c*' a", "farm get -o '{{.namespace}}={{.value}}' 'c*' a"},
	"remove":          {"farm remove c0 a"},
	"scatter":         {"farm scatter 'c{0..3}' xs numbers.jsonl", "seq 100 | farm scatter 'c*' xs -"},
	"gather":          {"farm gather 'c{0..3}' xs", "farm gather --lines 'c*' xs"},
	"ns list":         {"farm ns list", "farm ns list 'c*'"},
	"ns show":         {"farm ns show c0"},
	"ns remove":       {"farm ns remove c0", "farm ns remove 'c{0..3}'"},
	"ns history":      {"farm ns history c0"},
	"ns restore":      {"farm ns restore --version 3 c0"},
	"ns fork":         {"farm ns fork c0 experiment"},
	"ns export":       {"farm ns export c0 c0.farm"},
	"ns import":       {"farm ns import c1 saved.farm"},
	"task list":       {"farm task list", "farm task list --state failed --limit 10", "farm task list --queue mail --label gpu=1", "farm task list -o '{{.id}} {{with .error}}{{.kind}}{{end}}'"},
	"task show":       {"farm task show 01ARZ3NDEKTSV4RRFFQ69G5FAV"},
	"task cancel":     {"farm task cancel 01ARZ3NDEKTSV4RRFFQ69G5FAV", "farm task cancel --queue mail"},
	"task retry":      {"farm task retry 01ARZ3NDEKTSV4RRFFQ69G5FAV", "farm task retry --queue mail", "farm task retry --all"},
	"task remove":     {"farm task remove 01ARZ3NDEKTSV4RRFFQ69G5FAV", "farm task remove --queue mail --state cancelled"},
	"task wait":       {"farm task wait --timeout 1m 01ARZ3NDEKTSV4RRFFQ69G5FAV"},
	"logs":            {"farm logs 01ARZ3NDEKTSV4RRFFQ69G5FAV", "farm logs -f 01ARZ3NDEKTSV4RRFFQ69G5FAV"},
	"cron add": {"farm cron add --tz Europe/Berlin nightly '30 2 * * *' hello.go", "farm cron add --catch-up one -c '6*7' sums '@every 90s'",
		`farm cron add --handler resize --json-input '{"file": "a.png"}' --queue images --unique resizing thumbs '@every 10m'`,
		"farm cron add --use write:reports monthly @monthly ./report -- --all", "farm cron add --label zone=west free @hourly -- df -h"},
	"cron list":      {"farm cron list"},
	"cron show":      {"farm cron show nightly"},
	"cron pause":     {"farm cron pause nightly"},
	"cron resume":    {"farm cron resume nightly"},
	"cron hand-over": {"farm cron hand-over --to admin nightly"},
	"cron remove":    {"farm cron remove nightly"},
	"cron run-now":   {"farm cron run-now nightly"},
	"job list":       {"farm job list", "farm job list --state running"},
	"job show":       {"farm job show 01ARZ3NDEKTSV4RRFFQ69G5FAV"},
	"job wait":       {"farm job wait 01ARZ3NDEKTSV4RRFFQ69G5FAV"},
	"job results":    {"farm job results 01ARZ3NDEKTSV4RRFFQ69G5FAV", "farm job results --with-inputs --out sweep.csv 01ARZ3NDEKTSV4RRFFQ69G5FAV"},
	"job failures":   {"farm job failures 01ARZ3NDEKTSV4RRFFQ69G5FAV", "farm job failures --json 01ARZ3NDEKTSV4RRFFQ69G5FAV"},
	"job retry":      {"farm job retry 01ARZ3NDEKTSV4RRFFQ69G5FAV"},
	"job cancel":     {"farm job cancel 01ARZ3NDEKTSV4RRFFQ69G5FAV"},
	"queue list":     {"farm queue list", "farm queue list -o '{{.name}} {{.waiting}}'"},
	"queue show":     {"farm queue show mail"},
	"queue pause":    {"farm queue pause mail"},
	"queue resume":   {"farm queue resume mail"},
	"queue set": {"farm queue set --concurrency 4 --rate 10/s mail", "farm queue set --key-concurrency 1 --key-rate 100/m --key-burst 10 mail",
		"farm queue set --rate none mail"},
	"node list":    {"farm node list", "farm node list -o '{{.id}} {{.applied}}'"},
	"node drain":   {"farm node drain n1", "farm node drain --undo n1"},
	"node remove":  {"farm node remove n3"},
	"node recover": {"farm node recover --data /var/lib/farm --lost n2,n3"},
	"worker list":  {"farm worker list", "farm worker list -o '{{.id}} {{.busy}}'"},
	"worker drain": {"farm worker drain n1", "farm worker drain --undo n1"},
	"status":       {"farm status", "farm status -o '{{.tasks.queued}} queued'"},
	"bench":        {"farm bench", "farm bench --only cell,set --seconds 5 --json"},
	"chaos":        {"farm chaos", "farm chaos --scenario nodes,pauses --minutes 5", "farm chaos --list"},
	"verify":       {"farm verify /var/lib/farm"},
	"completion":   {"source <(farm completion bash)", "farm completion fish | source", "farm completion zsh >\"${fpath[1]}/_farm\""},

	"login":  {"farm login 10.0.0.1:7401 --token farm1-run-…", "farm login 10.0.0.1:7401 --token-file farm.secret"},
	"logout": {"farm logout", "farm logout 10.0.0.1:7401"},
	"token create": {"farm token create --role run alice", "farm token create --role run --ns 'sales-*' --expires 30d bob", "farm token create --role work --handler resize thumbnails", "farm token create --node --once",
		"farm token create --worker", "farm token create --worker --queue gpu lab"},
	"token list":     {"farm token list"},
	"token remove":   {"farm token remove alice", "farm token remove alice.3f9a12c4"},
	"audit":          {"farm audit --follow", "farm audit --json --after 120"},
	"secret create":  {"farm secret create farm.secret"},
	"secret recover": {"farm secret recover --data /var/lib/farm rescue.token"},
	"secure":         {"farm secure --addr 10.0.0.1:7401", "farm secure --mixed --addr 10.0.0.1:7401"},
	"rotate":         {"farm rotate"},
	"version":        {"farm version"},
}

// WithExamples returns the description of a verb with its examples.
func WithExamples(path, description string) string {
	lines := Examples[path]
	if len(lines) == 0 {
		return description
	}
	title := "Example:"
	if len(lines) > 1 {
		title = "Examples:"
	}
	return strings.TrimSpace(description + "\n\n" + title + "\n  " + strings.Join(lines, "\n  "))
}
