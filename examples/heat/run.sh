#!/bin/sh
# Lets heat spread in a plate that consists of four namespaces, and writes the temperatures to plate.json.
#
#   FARM   the farm command; default: farm. Use an absolute path or a command in PATH.
set -eu
FARM=${FARM:-farm}
here=$(cd "$(dirname "$0")" && pwd)

# All strips must have their functions before the first message arrives.
"$FARM" exec 'strip{0..3}' - <"$here/strip.go"
"$FARM" exec 'strip{0..3}' 'Start()'

# The strips now work without this script.
"$FARM" exec 'strip{0..3}' 'import "fmt"; farm.Wait(Done()); fmt.Sprintf("%4.1f", Rows[0][1:9])'
"$FARM" gather 'strip{0..3}' Rows >plate.json
