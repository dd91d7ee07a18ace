# prepare COMMAND: creates the files, namespaces, tasks and jobs that the next example of a command names.
# An example that removes something finds it there, also in the second round.
prepare() {
	local noun=${1%% *}
	if [ ! -e "$PROJECT/hello.go" ]; then
		help_files || return
	fi
	case $1 in
	submit | run)
		[ -n "$ID" ] || worker farm --label gpu=1 --label zone=west || return
		[ -n "$ID" ] || farm exec stats 'var total int; func Add(n int) int { total += n; return total }' || return
		ID=$(farm submit --detach -c 1)
		;;
	'ns undo')
		# An ID serves one step, so the second round undoes that step again.
		[ "$ROUND" = 2 ] || farm exec --id round1 'c{0..3}' 'a = 5'
		;;
	exec | repl | get | remove | gather | scatter | set | 'ns '*)
		farm exec 'c{0..3}' 'a := 1; xs := []int{1, 2}' || return
		[ "$noun" = ns ] || return 0
		farm ns remove experiment
		[ "$1" != 'ns restore' ] || { farm set c0 a 2 && farm set c0 a 3; }
		[ "$1" != 'ns import' ] || { farm ns remove c1; farm ns export c0 saved.farm; }
		;;
	'task retry' | 'task remove')
		# The retry of a selection refuses the failures that a client has waited for.
		[ "$1" = 'task remove' ] || { eventually settled && farm task remove --queue mail --state failed; }
		ID=$(farm submit --detach --queue mail -c 'panic("no mail")') && eventually settled
		;;
	'task list')
		# Tasks that were retried together are listed in any order.
		farm task remove --queue mail --state failed
		farm submit --queue mail -c 'panic("no mail")'
		farm submit --queue mail -c 1
		;;
	'task cancel') ID=$(farm submit --detach --queue mail --delay 1h -c 1) ;;
	logs)
		echo 3 | farm map --id night --call Square squares.go || return
		ID=$(farm submit --detach --ns c0 -c 'import "fmt"; fmt.Println("sent"); 1') && eventually settled
		;;
	'task '*)
		ID=$(farm submit --detach --queue mail -c 'import "fmt"; fmt.Println("sent"); 1') && eventually settled
		;;
	'job retry' | 'job failures')
		ID=$(seq 3 | farm map --detach --max-failures -1 --call Odd squares.go) && { farm job wait "$ID"; eventually settled; }
		;;
	'job cancel') ID=$(seq 3 | farm map --detach --label zone=none --call Square squares.go) ;;
	'job '*)
		# The list includes the job that an earlier example has retried.
		ID=$(seq 3 | farm map --detach --call Square squares.go) && farm job wait "$ID" && eventually settled
		;;
	go)
		mkdir -p "$PROJECT/module/model" && cd "$PROJECT/module"
		printf 'module example\n\ngo 1.27\n' >go.mod
		printf 'package model\n\nimport "farm"\n\nvar Attempt = farm.Attempt\n' >model/model.go
		;;
	call) help_services && farm deploy --ns 'acct-*=Account' ./bank ;;
	deploy)
		help_services
		[ -n "$SERVER" ] || worker farm --allow programs --grant network
		;;
	'deployment rollback')
		farm deploy --ns 'acct-*=Account' --arg "edition=$((++EDITIONS))" ./bank
		;;
	'cron add') ;;
	'cron '*)
		for name in $(farm cron list -o '{{.name}}'); do farm cron remove "$name"; done
		farm cron add nightly '30 2 29 2 *' hello.go
		;;
	status | 'node list' | 'worker list') eventually steady ;;
	'queue '*) farm queue set --concurrency 2 mail ;;
	'backup key') rm -f backup.key ;;
	backup | 'backup verify')
		mkdir -p backups
		[ -e backup.key ] && [ -e backup.pub ] || { rm -f backup.key; farm backup key backup.key >backup.pub; }
		[ "$1" = backup ] || farm backup --key backup.pub farm.backup
		;;
	restore)
		# This folder has no local farm yet, and the examples create one.
		mkdir -p "$PROJECT/new" && cd "$PROJECT/new" && help_files
		[ -e new.secret ] || farm secret create new.secret
		export FARM_ADDR=${OWN_ADDR:=$FARM_ADDR}
		farm exec sales 'total := 42' && farm backup farm.backup || return
		# The third example copies a namespace into the running farm.
		((++RESTORES > 2)) || unset FARM_ADDR
		;;
	login | logout)
		TOKEN=$(FARM_TOKEN_FILE=.farm/secret farm token create --role run) && cp .farm/secret farm.secret
		[ "$1" = login ] || farm login "$FARM_ADDR" --token "$TOKEN"
		;;
	'token remove') farm token list -o '{{.name}}' | grep alice || farm token create --role run alice ;;
	'token hand-over')
		farm token remove shop-summer
		farm token create --role run shop-spring && farm token create --role run shop-summer
		;;
	'jupyter install') export JUPYTER_DATA_DIR=$PROJECT/jupyter ;;
	esac
} >/dev/null

# stopped_farm prints the folder of a local farm that has run a cell, and has ended.
stopped_farm() (
	unset FARM_ADDR
	cd "$(mktemp -d -p "$ROOT/work")" || return # in the project, the command would find the running farm
	farm exec sales 'total := 42' >/dev/null && echo "$PWD/.farm"
)

# settled succeeds if no task runs or is about to run.
settled() {
	[ "$(farm status -o '{{.tasks.queued}} {{.tasks.running}}')" = '0 0' ]
}

help_services() {
	echo 'pear,2' >prices.csv
	module bank <<-'GO'
		package bank
		type Account struct{ Money int }
		func (a *Account) Deposit(n int) int { a.Money += n; return a.Money }
		func (a *Account) Pay(to string, n int) string { a.Money -= n; return to }
	GO
	module shop <<-'GO'
		package shop
		type Till struct{ Sum int }
		func (t *Till) Add(n int) { t.Sum += n }
	GO
	module tickets <<-'GO'
		package tickets
		type Order struct{ Seat string }
		func (o *Order) Place(seat string) { o.Seat = seat }
		type Seat struct{ Order string }
		func (s *Seat) Reserve(order string) { s.Order = order }
	GO
}

help_files() {
	echo '"hello"' >hello.go
	printf 'a,b\n1,2\n' >data.csv
	printf 'rate\n0.1\n0.25\n' >params.csv
	seq 3 >numbers.jsonl
	printf 'import sys\nprint(sys.argv[1:])\n' >fit.py
	printf '#!/bin/sh\necho "$1"\n' >simulate
	printf '#!/bin/sh\nwc -c <"$1" >"$1.fit"\n' >fit
	chmod +x simulate fit
	mkdir -p in photos/2020 report pictures
	echo one | tee in/a.bin in/a.dat photos/2020/a.jpg >a.log
	printf 'module example\n\ngo 1.27\n' >go.mod
	cat >squares.go <<-'GO'
		func Square(n int) int { return n * n }
		func Odd(n int) int { return 1 / (n % 2) }
		var total int
		func Add(n int) int { total += n; return total }
	GO
	cat >report/main.go <<-'GO'
		package main
		import ("fmt"; "os")
		func main() { os.WriteFile("report.txt", fmt.Appendln(nil, os.Args[1:]), 0o666) }
	GO
	cat >pictures/thumb.go <<-'GO'
		package pictures
		import "os"
		func Thumb(path string) (string, error) { return path, os.WriteFile(path+".small", []byte("small\n"), 0o666) }
	GO
}
