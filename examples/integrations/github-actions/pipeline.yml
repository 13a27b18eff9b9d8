# A workflow that holds one lock across several steps. See docs/guides/cli.md.
name: pipeline
on:
  push:
    branches: [main]
jobs:
  deploy:
    runs-on: [self-hosted, linux] # has holdfast and jq on its PATH, and can reach the cluster
    env:
      HOLDFAST_ENDPOINTS: ${{ vars.HOLDFAST_ENDPOINTS }}
      HOLDFAST_AUTH_TOKEN: ${{ secrets.HOLDFAST_AUTH_TOKEN }}
    steps:
      - uses: actions/checkout@v5
      - name: Trust the cluster
        env:
          CA_PEM: ${{ vars.HOLDFAST_CA_PEM }}
        run: |
          echo "$CA_PEM" > "$RUNNER_TEMP/holdfast-ca.pem"
          echo "HOLDFAST_CACERT=$RUNNER_TEMP/holdfast-ca.pem" >> "$GITHUB_ENV"
      - name: Lock
        run: |
          run_url="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/actions/runs/$GITHUB_RUN_ID"
          exec holdfast acquire deploy/prod --wait 30m --ttl 5m --metadata "$run_url" -o json > "$RUNNER_TEMP/grant"
      - name: Migrate
        run: exec holdfast lock --under "$(jq -r .ref "$RUNNER_TEMP/grant")" -- ./migrate.sh
      - name: Deploy
        run: exec holdfast lock --under "$(jq -r .ref "$RUNNER_TEMP/grant")" -- ./deploy.sh
      - name: Unlock
        if: always()
        continue-on-error: true # the lock may have expired, or never been granted
        run: holdfast release "$(jq -r .ref "$RUNNER_TEMP/grant")"
