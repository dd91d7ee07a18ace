package main

import "github.com/urfave/cli/v2"

func (a *app) exampleCommand() *cli.Command { return &cli.Command{Name: "example", Hidden: true} }
