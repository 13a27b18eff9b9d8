import { FilterInput } from "@/components/FilterInput";
import { Page } from "@/components/layout";
import { SessionList } from "@/components/SessionList";
import { useNamespace, useParam } from "@/lib/location";

export function SessionsPage() {
  const [filter] = useParam("filter");
  const namespace = useNamespace();
  return (
    <Page
      title="Sessions"
      description="A session is one client. Its locks end when it stops renewing."
      actions={
        <FilterInput
          param="filter"
          w={260}
          aria-label="Filter sessions"
          placeholder="Filter by client, principal or ID"
        />
      }
    >
      <div className="card">
        <SessionList namespace={namespace} search={filter} />
      </div>
    </Page>
  );
}
