// Package awskms provides wrapping keys that are stored in AWS KMS. Only the CLI imports it, which
// keeps the AWS SDK out of programs that embed a node.
package awskms

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/tink-crypto/tink-go/v2/tink"
)

type key struct{ arn, region string }

// Open implements encryption.KeySource.OpenKMS. It does not use the network. Credentials and the
// endpoint come from the AWS SDK's default configuration.
func Open(arn, region string) tink.AEADWithContext { return key{arn, region} }

// client loads the configuration for every call. Calls can be months apart, and a credentials file
// may have changed in between.
func (k key) client(ctx context.Context) (*kms.Client, error) {
	cfg, err := config.LoadDefaultConfig(ctx, config.WithRegion(k.region))
	if err != nil {
		return nil, fmt.Errorf("load the AWS configuration: %w", err)
	}
	return kms.NewFromConfig(cfg), nil
}

// encryptionContext appears in CloudTrail. The associated data of a keyset is printable text.
func encryptionContext(associatedData []byte) map[string]string {
	return map[string]string{"purpose": string(associatedData)}
}

func (k key) EncryptWithContext(ctx context.Context, plaintext, associatedData []byte) ([]byte, error) {
	client, err := k.client(ctx)
	if err != nil {
		return nil, err
	}
	out, err := client.Encrypt(ctx, &kms.EncryptInput{
		KeyId: &k.arn, Plaintext: plaintext, EncryptionContext: encryptionContext(associatedData),
	})
	if err != nil {
		return nil, err
	}
	return out.CiphertextBlob, nil
}

// DecryptWithContext names the key, so that KMS rejects a keyset wrapped with an attacker's key.
func (k key) DecryptWithContext(ctx context.Context, ciphertext, associatedData []byte) ([]byte, error) {
	client, err := k.client(ctx)
	if err != nil {
		return nil, err
	}
	out, err := client.Decrypt(ctx, &kms.DecryptInput{
		KeyId: &k.arn, CiphertextBlob: ciphertext, EncryptionContext: encryptionContext(associatedData),
	})
	if err != nil {
		return nil, err
	}
	return out.Plaintext, nil
}
