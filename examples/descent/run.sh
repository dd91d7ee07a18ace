#!/bin/sh
# Fits a linear model by gradient descent. Four namespaces hold the samples and share the weights.
#
#   FARM   the farm command; default: farm. Use an absolute path or a command in PATH.
set -eu
FARM=${FARM:-farm}
here=$(cd "$(dirname "$0")" && pwd)

"$FARM" exec model - <"$here/model.go"
"$FARM" exec 'shard{0..3}' - <"$here/shard.go"
"$FARM" exec 'shard{0..3}' 'Start()'
"$FARM" exec --rounds 1000 'shard{0..3}' 'Step()'
"$FARM" exec model 'import "fmt"; _, _ = fmt.Printf("weights after %d rounds: %.2f\n", Round, Weights)'
