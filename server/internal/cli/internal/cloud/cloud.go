// Package cloud has the drivers for S3, Google Cloud Storage, Azure Blob Storage and AWS KMS. The build tag lite
// leaves them out, together with a third of the server's packages. `make run` uses it.
package cloud

import (
	"github.com/tink-crypto/tink-go/v2/tink"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// These are nil in a build without the drivers. Their users then return an error that names the remedy.
var (
	OpenBucket store.OpenBucket
	OpenKMS    func(arn, region string) tink.AEADWithContext
)
