package demo

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

const (
	ledger   = "billing/ledger"
	invoices = "billing/invoices"
)

// services starts with a chain that is usually present: invoice-mailer waits for invoice-run, which waits
// for the slow ledger-export.
var services = []service{
	{"ledger-export", "default", 1, 0, 15 * time.Second, exportLedger},
	{"invoice-run", "default", 1, time.Second, 8 * time.Second, createInvoices},
	{"invoice-mailer", "default", 2, 2 * time.Second, 6 * time.Second, mailInvoices},
	{"refund-api", "default", 1, 3 * time.Second, 15 * time.Second, refund},
	{"checkout-api", "default", 3, 0, 500 * time.Millisecond, checkOut},
	{"stock-audit", "default", 1, 10 * time.Second, 30 * time.Second, auditStock},
	{"storefront", "default", 3, 0, time.Second, readPrices},
	{"price-import", "default", 1, 5 * time.Second, 20 * time.Second, importPrices},
	{"payments", "default", 1, 2 * time.Second, 45 * time.Second, transferBothWays},
	{"thumbnailer", "default", 1, 0, 50 * time.Second, crashWhileHolding},
	{"scheduler", "default", 1, 0, 5 * time.Second, lead},
	{"etl-worker", "analytics", 2, 0, 3 * time.Second, loadTable},
}

func exportLedger(ctx context.Context, c *holdfast.Client) error {
	return c.Lock(ledger).Do(ctx, work(4*time.Minute), note("full export to the data warehouse"), holdfast.WithLockDelay(2*time.Second))
}

func createInvoices(ctx context.Context, c *holdfast.Client) error {
	owner, batch := holdfast.WithOwner(c.NewOwner()), note("invoice batch %d", 100+rand.IntN(900))
	return c.Lock(invoices).Do(ctx, func(ctx context.Context, _ *holdfast.Handle) error {
		return c.Lock(ledger).Shared().Do(ctx, work(3*time.Second), owner, batch)
	}, owner, batch)
}

func mailInvoices(ctx context.Context, c *holdfast.Client) error {
	region := pick("eu", "us", "apac")
	return c.Lock(invoices+"/"+region).Shared().Do(ctx, work(2*time.Second), note("send the invoices for %s", region))
}

// refund times out while the ledger is being exported.
func refund(ctx context.Context, c *holdfast.Client) error {
	return c.Lock(ledger).Do(ctx, work(200*time.Millisecond), note("refund of order %d", orderNumber()), holdfast.WithWaitLimit(5*time.Second))
}

func orderNumber() int { return 70_000 + rand.IntN(10_000) }

func warehouse() string { return "inventory/" + pick("rotterdam", "memphis") }

func checkOut(ctx context.Context, c *holdfast.Client) error {
	order, item := orderNumber(), warehouse()+"/"+pick("sku-1042", "sku-2210", "sku-3871")
	return c.All(c.Lock(fmt.Sprint("orders/", order)), c.Lock(item)).Do(ctx, work(400*time.Millisecond), note("order %d", order))
}

// auditStock locks a whole subtree, which holds up the checkouts below it.
func auditStock(ctx context.Context, c *holdfast.Client) error {
	return c.Lock(warehouse()).Shared().Do(ctx, work(2*time.Second), note("cycle count"))
}

func readPrices(ctx context.Context, c *holdfast.Client) error {
	return c.Lock("catalog/prices").Shared().Do(ctx, work(3*time.Second), note("refresh the price cache"))
}

func importPrices(ctx context.Context, c *holdfast.Client) error {
	return c.Lock("catalog/prices").Do(ctx, work(time.Second), note("supplier feed"), holdfast.WithPriority(10))
}

// transferBothWays locks two accounts in opposite orders, which deadlocks.
func transferBothWays(ctx context.Context, c *holdfast.Client) error {
	var holding sync.WaitGroup
	holding.Add(2)
	results := make(chan error)
	transfer := func(from, to int) {
		ready := sync.OnceFunc(holding.Done)
		defer ready()
		options := []holdfast.AcquireOption{holdfast.WithOwner(c.NewOwner()), note("transfer from %d to %d", from, to)}
		results <- c.Lock(fmt.Sprint("accounts/", from)).Do(ctx, func(ctx context.Context, _ *holdfast.Handle) error {
			ready()
			holding.Wait()
			return c.Lock(fmt.Sprint("accounts/", to)).Do(ctx, work(300*time.Millisecond), options...)
		}, options...)
	}
	a, b := 1001+rand.IntN(5), 2001+rand.IntN(5)
	go transfer(a, b)
	go transfer(b, a)
	return errors.Join(<-results, <-results)
}

// crashWhileHolding takes a lock that nobody renews. The retry waits for its expiry and lock delay.
func crashWhileHolding(ctx context.Context, c *holdfast.Client) error {
	lock := c.Lock("jobs/thumbnails")
	_, err := c.AcquireDetached(ctx, lock, note("thumbnailer, spot instance"),
		holdfast.WithDetachedTTL(5*time.Second), holdfast.WithLockDelay(3*time.Second))
	if err != nil {
		return err
	}
	return lock.Do(ctx, work(4*time.Second), note("retry after a lost worker"))
}

func lead(ctx context.Context, c *holdfast.Client) error {
	return c.Lock("leaders/scheduler").Do(ctx, work(time.Hour), note("active scheduler"))
}

func loadTable(ctx context.Context, c *holdfast.Client) error {
	return c.Lock("tables/"+pick("sales", "visits")).Do(ctx, work(4*time.Second), note("incremental load"))
}
