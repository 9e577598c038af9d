using System.Text;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Web;
using Microsoft.AspNetCore.Http;

namespace Chorus.Doors;

/// <summary><c>POST /txn</c>: conditions, keys, messages and timers in one record.</summary>
internal sealed class TransactionRoute(KvClient store, TopicRequests requests, BodyBudget budget)
{
    public async Task AnswerAsync(HttpContext context)
    {
        HttpRequest request = context.Request;
        if (request.Query.Keys.Any(name => name != "_"))
            throw JsonFields.Invalid("this request has no parameters; put its fields into the body");
        if (request.Headers.IfMatch.Count + request.Headers.IfNoneMatch.Count > 0)
            throw JsonFields.Invalid("a transaction takes no conditions in headers; put them into its field if");
        byte[] body = await KeyRequest.BodyOfAsync(context, budget).ConfigureAwait(false);
        var fields = new JsonFields(JsonFields.Parse(body), PostedEffects.Fields);
        TopicStep[] steps = PostedEffects.PublishesOf(context, fields);
        KeyEdit[] writes = PostedEffects.EditsOf(context, fields);
        KeyEdit[] edits = await PostedConditions.PrependAsync(context, store, fields, writes).ConfigureAwait(false);
        if (edits.Length + steps.Length == 0)
            throw JsonFields.Invalid("the transaction is empty; give it set, delete, publish or cancel");
        JsonObject response = IdempotencyKey.Of(context) is { } key
            ? await ApplyOnceAsync(edits, steps, key.HashWith(body)).ConfigureAwait(false)
            : await ApplyAsync(edits, steps).ConfigureAwait(false);
        await TopicRoutes.RespondAsync(context, budget, response).ConfigureAwait(false);
    }

    private static JsonObject PlaceOf((TopicStep Step, TopicResult Result) publish) => new()
    {
        ["topic"] = publish.Step.Topic,
        ["partition"] = publish.Result.Partition,
        ["offset"] = publish.Result.Offset,
    };

    private static bool OnlyRemoves(KeyEdit[] edits, TopicStep[] steps) =>
        edits.All(edit => edit.Edit is KvEdit.Delete or KvEdit.Check)
        && steps.All(step => step.Kind == TopicStep.Types.Kind.Cancel);

    private async Task<JsonObject> ApplyOnceAsync(KeyEdit[] edits, TopicStep[] steps, string hash)
    {
        if (edits.Length == KvEditView.StepsMax)
        {
            throw JsonFields.Invalid(
                $"with an Idempotency-Key, a request can have up to {KvEditView.StepsMax - 1} conditions and writes");
        }
        KeyEdit marker =
            TransactionMarker.Of(hash, edits.Length > 0 ? edits[0].Key.Span : Encoding.ASCII.GetBytes(steps[0].Topic));
        try
        {
            return await ApplyAsync([marker, .. edits], steps).ConfigureAwait(false);
        }
        catch (Exception error) when (error is ProblemException or ClientException)
        {
            // Any refusal may be that of a repeat. The first copy may itself have filled the topic or the memory
            // quota, and the cluster checks those before it looks at the marker.
            ClientResult read = await store.ReadAsync(marker.Key, ReadMode.Index, default).ConfigureAwait(false);
            if (!read.IsSuccess)
            {
                throw new WriteOutcomeUnknownException(
                    $"the cluster cannot tell whether an earlier copy of this request was applied: {read.Message}");
            }
            if (KeyEntry.Of(read) is { } entry)
                return new JsonObject { ["duplicate"] = true, ["version"] = entry.Version };
            if (Problem.Of(error) is not { Code: "memory_full" } full || !OnlyRemoves(edits, steps))
                throw;
            // Leaving the marker out here would let a repeat remove what others have written since.
            throw new ProblemException(
                full with { Cure = "Send this removal without an Idempotency-Key, or use Client delete" });
        }
    }

    private async Task<JsonObject> ApplyAsync(KeyEdit[] edits, TopicStep[] steps)
    {
        (TopicReply? reply, ClientResult result) = steps.Length > 0
            ? await requests.TransactAsync(edits, steps, default).ConfigureAwait(false)
            : (null, await EditAsync(edits).ConfigureAwait(false));
        if (!result.IsOk)
            throw new ProblemException(reply is null ? PostedConditions.ProblemOf(result) : TopicProblems.Of(reply));
        IList<TopicResult> results = reply?.Results ?? [];
        JsonNode[] published = [.. steps.Zip(results).Where(one => one.First.Kind.IsPublish()).Select(PlaceOf)];
        return new JsonObject
        {
            ["duplicate"] = false,
            ["version"] = result.Index,
            ["published"] = new JsonArray(published),
            ["timers"] = TimerJson.Of(steps, results),
        };
    }

    private async Task<ClientResult> EditAsync(KeyEdit[] edits)
    {
        // A lone step follows other rules: its failure names no key, and deleting a missing key is an error.
        if (edits is [var only])
            edits = [only, new KeyEdit(only.Key, KvEdit.Check)];
        return (await store.EditAsync(edits).ConfigureAwait(false)).EnsureWritten();
    }
}
