package config

// Stats configures lock statistics (HF-19).
type Stats struct {
	Enabled bool `key:"enabled" default:"true" help:"keep the lock statistics of the last hour in memory"`
}
