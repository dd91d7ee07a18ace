#!/bin/sh
# Fits a linear model by gradient descent. Four namespaces hold the samples and share the weights.
#
#   FARM   the farm command; default: farm. Use an absolute path or a command in PATH.
set -eu
FARM=${FARM:-farm}
here=$(cd "$(dirname "$0")" && pwd)

"$FARM" exec model - <"$here/model.go"
"$FARM" exec trainer - <"$here/trainer.go"
"$FARM" exec 'shard{0..3}' - <"$here/shard.go"
"$FARM" exec 'shard{0..3}' 'Start()'
"$FARM" exec trainer 'Descend()'

# The shards and the trainer now work without this script.
"$FARM" submit -c 'import ("farm"; "fmt"; "ns/model")
farm.Wait(model.Done())
fmt.Printf("weights after %d rounds: %.2f\n", model.Round, model.Weights)'
