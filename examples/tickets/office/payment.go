package office

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"farm"
)

// A customer waits for the charge, but a refund can outlast an outage of the provider.
const (
	chargeRetries = 5
	refundRetries = 1000
)

var web = &http.Client{Timeout: 10 * time.Second}

// Payment calls the provider for one order. Its namespace is pay-NAME.
type Payment struct{ Paid, Refunded bool }

// Charge reports whether the provider has accepted the card. It returns an error only if another attempt could help.
func (p *Payment) Charge(ctx context.Context, card string, cents int) (paid bool, err error) {
	p.Paid, err = post(ctx, "/charges", url.Values{"card": {card}, "cents": {strconv.Itoa(cents)}})
	return p.Paid, err
}

// Refund takes back the charge. The provider also refuses a charge that is still on its way.
func (p *Payment) Refund(ctx context.Context) (err error) {
	p.Refunded, err = post(ctx, "/refunds", nil)
	return err
}

// post sends a request to the provider. The name of the payment is the idempotency key, so a repeated attempt does no harm.
func post(ctx context.Context, path string, form url.Values) (accepted bool, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, farm.Arg("provider")+path, strings.NewReader(form.Encode()))
	if err != nil {
		return false, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Idempotency-Key", farm.Namespace())
	response, err := web.Do(request)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return true, nil
	case http.StatusPaymentRequired:
		return false, nil
	}
	return false, fmt.Errorf("the provider answers %s", response.Status)
}
