## tasks
TOKEN=$(farm token create --role run --allow command)
http POST '/tasks?wait=1m' -H 'Idempotency-Key: answer' -d '{"source": "import \"fmt\"; fmt.Println(1); 6 * 7"}'
http POST '/tasks?wait=1m' -H 'Idempotency-Key: answer' -d '{"source": "0"}' | jq -c '.error?.kind // .'
http POST '/tasks?wait=1m' -H 'Idempotency-Key: answer' -d '{"source": "import \"fmt\"; fmt.Println(1); 6 * 7", "retries": 3}' | tail -n 1
http GET /tasks/answer/log
http POST '/tasks?wait=1m' -d '{"command": ["echo", "hello"]}'
http POST '/tasks?wait=1m' -d '{"source": "panic(1)", "queue": "mail"}' | jq -c 'if type == "object" then [.state, .error.kind] else . end'
http POST /tasks -H "Idempotency-Key: later$ROUND" -d '{"source": "1", "delay": "1h"}' | tail -n 1
http POST "/tasks/later$ROUND/cancel" | tail -n 1
http GET '/tasks?queue=mail' | jq -c 'if type == "object" then [.tasks[].state] else . end'

## errors
TOKEN=$(farm token create --role run)
kind() { jq -c 'if type == "object" then .error.kind else . end'; }
http GET /tasks/unknown | kind
http POST /tasks -d '{"source": "1", "colour": "red"}' | kind
http POST /tasks -d '{"source": "1", "input": 5}' | kind
http POST /tasks -d '{"command": ["true"]}' | kind
http POST /tasks -d 'no JSON' | kind
http POST /tasks -H 'Origin: http://localhost' -d '{"source": "1"}' | kind
TOKEN= http GET /tasks | kind
jq -n '{source: "1", after: [range(2000) | tostring]}' >"$ROOT/many.json"
http POST /tasks -d "@$ROOT/many.json" | kind

## namespaces-and-jobs
TOKEN=$(farm token create --role run)
http PUT /namespaces/exam/variables/scores -d '[71, 94.5]'
http POST /namespaces/exam/exec -d 'best := scores[1]; best' | jq -c 'if type == "object" then [.state, .value] else . end'
http GET /namespaces/exam/variables/best
http PUT /namespaces/exam/variables/n -H "Idempotency-Key: n$ROUND" -d 1 | tail -n 1
http PUT /namespaces/exam/variables/n -H "Idempotency-Key: n$ROUND" -d 2 | tail -n 1
farm get exam n
echo 'func Square(n int) int { return n * n }' >f.go
seq 2 | farm map --id squares --call Square f.go
http GET '/jobs/squares?wait=1m'
http GET /jobs/squares/results

## jobs
TOKEN=$(farm token create --role run)
http POST '/jobs?wait=1m' -d '{"id": "odd", "source": "func Odd(n int) int { return 1 / (n % 2) }", "call": "Odd", "inputs": [1, 3]}'
http GET '/jobs/odd/results?limit=1' | jq -c 'if type == "object" then [.results[].value, has("next")] else . end'

## converted-inputs
TOKEN=$(farm token create --role run)
job() { jq -n --arg id "$1" --argjson inputs "$2" '{$id, $inputs, call: "Price", source: "type Item struct{ UnitPrice int }; func Price(x Item) int { return x.UnitPrice }"}'; }
http POST '/jobs?wait=1m' -d "$(job prices '[{"unit_price": 7}, {"unit_price": "8"}]')" | jq -c 'if type == "object" then .state else . end'
farm job results prices
http POST /jobs -d "$(job unfit '[{"unit_price": "seven"}]')" | jq -c 'if type == "object" then .error.kind else . end'
