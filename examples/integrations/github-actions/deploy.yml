# A workflow whose deployments exclude those of other repositories. See docs/guides/cli.md.
name: deploy
on:
  push:
    branches: [main]
jobs:
  deploy:
    runs-on: [self-hosted, linux] # has holdfast on its PATH, and can reach the cluster
    steps:
      - uses: actions/checkout@v5
      - name: Deploy
        env:
          HOLDFAST_ENDPOINTS: ${{ vars.HOLDFAST_ENDPOINTS }}
          HOLDFAST_AUTH_TOKEN: ${{ secrets.HOLDFAST_AUTH_TOKEN }}
          HOLDFAST_CACERT: ${{ runner.temp }}/holdfast-ca.pem
          CA_PEM: ${{ vars.HOLDFAST_CA_PEM }}
        run: |
          echo "$CA_PEM" > "$HOLDFAST_CACERT"
          run_url="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/actions/runs/$GITHUB_RUN_ID"
          exec holdfast lock deploy/prod --wait 30m --metadata "$run_url" -- ./deploy.sh
