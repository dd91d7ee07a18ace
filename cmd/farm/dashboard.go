package main

import "github.com/urfave/cli/v2"

func (a *app) dashboardCommand() *cli.Command { return &cli.Command{Name: "dashboard", Hidden: true} }

// pageOptions are the settings of the dashboard that a node serves.
type pageOptions struct{}

func (o *nodeOptions) pageFlags() []cli.Flag { return nil }

// setUpPages checks the settings of the dashboard and sets Config.Pages.
func (o *nodeOptions) setUpPages() error { return nil }
