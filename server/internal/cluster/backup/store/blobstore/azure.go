package blobstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"gocloud.dev/blob/azureblob"
)

// openAzure leaves the query to gocloud.dev, which allows only Azure's domains, and plain HTTP only on loopback. It
// does not read a connection string, which would override the URL's account and evade those checks.
func openAzure(ctx context.Context, name string, query url.Values, wrap decorator) (provider, error) {
	account, key := cmp.Or(query.Get("storage_account"), os.Getenv("AZURE_STORAGE_ACCOUNT")), os.Getenv("AZURE_STORAGE_KEY")
	if account == "" {
		return provider{}, errors.New("no storage account is configured; add storage_account=NAME to the query")
	}
	opener := azureblob.URLOpener{ServiceURLOptions: azureblob.ServiceURLOptions{AccountName: account}}
	if key == "" {
		opener.ServiceURLOptions.SASToken = strings.TrimPrefix(strings.TrimSpace(os.Getenv("AZURE_STORAGE_SAS_TOKEN")), "?")
	}
	opener.MakeClient = func(service azureblob.ServiceURL, _ azureblob.ContainerName) (*container.Client, error) {
		address, err := url.JoinPath(string(service), name)
		if err != nil {
			return nil, err
		}
		options := new(container.ClientOptions)
		options.Transport, options.Retry.MaxRetries = azureTransport{newHTTPClient(wrap)}, maxAttempts-1
		switch {
		case key != "":
			credential, err := container.NewSharedKeyCredential(account, key)
			if err != nil {
				return nil, fmt.Errorf("AZURE_STORAGE_KEY: %w", err)
			}
			return container.NewClientWithSharedKeyCredential(address, credential, options)
		case opener.ServiceURLOptions.SASToken != "":
			return container.NewClientWithNoCredential(address, options)
		}
		credential, err := azidentity.NewDefaultAzureCredential(nil)
		if err != nil {
			return nil, err
		}
		return container.NewClient(address, credential, options)
	}
	b, err := opener.OpenBucketURL(ctx, &url.URL{Host: name, RawQuery: query.Encode()})
	return provider{Bucket: b, summarize: summarizeAzure, skipTo: func(as func(any) bool, name string) error {
		var options *container.ListBlobsHierarchyOptions
		if !as(&options) {
			return errNoOption
		}
		options.StartFrom = new(*options.Prefix + name)
		return nil
	}}, err
}

// azureTransport keeps the shared access signature out of errors, which the SDK prints if AZURE_SDK_GO_LOGGING is set.
type azureTransport struct{ client *http.Client }

func (t azureTransport) Do(req *http.Request) (*http.Response, error) {
	resp, err := t.client.Do(req)
	if failure, ok := errors.AsType[*url.Error](err); ok {
		failure.URL, _, _ = strings.Cut(failure.URL, "?")
	}
	return resp, err
}

// summarizeAzure omits the body of a response, which can quote the request's signature.
func summarizeAzure(err error) string {
	if response, ok := errors.AsType[*azcore.ResponseError](err); ok {
		return fmt.Sprintf("%s (HTTP %d)", cmp.Or(response.ErrorCode, http.StatusText(response.StatusCode)), response.StatusCode)
	}
	return err.Error()
}
