#!/bin/sh
# Lets heat spread in a plate that consists of four namespaces, and writes the temperatures to stencil.json.
#
#   FARM   the farm command; default: farm. Use an absolute path or a command in PATH.
set -eu
FARM=${FARM:-farm}
here=$(cd "$(dirname "$0")" && pwd)

"$FARM" submit --ns 'stencil{0..3}' --call Part.Reset "$here/strip"
"$FARM" submit --ns 'stencil{0..3}' --call Part.Step --rounds 100 "$here/strip"

"$FARM" exec 'stencil{0..3}' 'import "fmt"; fmt.Sprintf("%4.1f", Rows[0][1:9])'
"$FARM" gather 'stencil{0..3}' Rows >stencil.json
