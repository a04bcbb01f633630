package monitoring

// Drains raise no alert. Failovers among them do, and so do the data that a failover set aside.
func init() {
	recordings = append(recordings,
		recorded{"", "35m", "90m", map[string]string{
			`twok_generation{instance="a"}`:              "7x10 8x10 9x10 10x90",
			`twok_failover_generation{instance="a"}`:     "5x200",
			`twok_set_aside_bytes{instance="a"}`:         "300x200",
			`twok_set_aside_drained_bytes{instance="a"}`: "300x200",
		}},
		recorded{"TwokFlapping", "20m", "35m", map[string]string{
			`twok_generation{instance="a"}`:          "7x10 9x10 10x10 11x90",
			`twok_failover_generation{instance="a"}`: "5x10 9x10 10x10 11x90",
		}},
		recorded{"TwokSetAside", "59m", "61m", map[string]string{
			`twok_set_aside_bytes{instance="a"}`:         "400x200",
			`twok_set_aside_drained_bytes{instance="a"}`: "300x200",
		}})
}
