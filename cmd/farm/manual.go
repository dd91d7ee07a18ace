package main

import "github.com/urfave/cli/v2"

func (a *app) manualCommand() *cli.Command { return &cli.Command{Name: "manual", Hidden: true} }
