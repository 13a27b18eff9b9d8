// Package atrest tests encryption at rest with real server processes, the CLI and moto, an emulator
// of AWS KMS. The tests need python3, and install moto under .cache on their first run.
package atrest
