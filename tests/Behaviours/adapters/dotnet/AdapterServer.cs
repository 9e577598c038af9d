using System.Collections.Concurrent;
using System.Reflection;
using System.Text.Json;

namespace Chorus.Behaviours;

/// <summary>All that an adapter needs to connect.</summary>
internal sealed record Access(
    string[] Servers, string[] Kafka, string? Keyring, string? Caller, string? Token, string? Certificate,
    int TimeoutSeconds);

/// <summary>An error of the interface, with the code that the interface has for it.</summary>
internal sealed record Refusal(string Code, string Message);

/// <summary>
/// Serves the public methods of an adapter as operations, over lines of JSON. <c>GetManyAsync</c> is <c>get_many</c>,
/// and the names of its parameters are converted in the same way. Each caller gets one instance.
/// </summary>
internal static class AdapterServer
{
    private static readonly JsonSerializerOptions Json =
        new() { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };

    public static void Run<T>(Func<Access, T> connect, Func<Exception, Refusal?> refusalOf) where T : class
    {
        Dictionary<string, MethodInfo> operations = typeof(T)
            .GetMethods(BindingFlags.Public | BindingFlags.Instance | BindingFlags.DeclaredOnly)
            .ToDictionary(method => SnakeCase(method.Name.Replace("Async", "", StringComparison.Ordinal)));
        ConcurrentDictionary<string, Lazy<T>> adapters = [];
        Send(new { Id = 0, Result = operations.Keys });
        while (Console.ReadLine() is { } line)
        {
            Request request = JsonSerializer.Deserialize<Request>(line, Json)!;
            // Kafka's client blocks its thread.
            _ = Task.Factory.StartNew(() => ServeAsync(request), TaskCreationOptions.LongRunning);
        }

        async Task ServeAsync(Request request)
        {
            try
            {
                Lazy<T> adapter = adapters.GetOrAdd(
                    request.Access.GetRawText(), _ => new(() => connect(request.Access.Deserialize<Access>(Json)!)));
                object? result = await CallAsync(adapter.Value, operations[request.Operation], request.Arguments);
                Send(new { request.Id, Result = result });
            }
            catch (Exception error)
            {
                if (refusalOf(error) is { } refusal)
                    Send(new { request.Id, Refusal = refusal });
                else
                    Send(new { request.Id, Crash = error.ToString() });
            }
        }
    }

    public static string SnakeCase(object name) => JsonNamingPolicy.SnakeCaseLower.ConvertName($"{name}");

    private static async Task<object?> CallAsync(
        object adapter, MethodInfo method, Dictionary<string, JsonElement> arguments)
    {
        // Python writes "from" as "from_".
        Dictionary<string, JsonElement> unread = arguments.ToDictionary(one => one.Key.TrimEnd('_'), one => one.Value);
        object?[] values = [.. method.GetParameters().Select(Read)];
        if (unread.Count > 0)
            throw new NotSupportedException($"{method.Name} has no parameter {unread.Keys.First()}");
        object? result = method.Invoke(adapter, BindingFlags.DoNotWrapExceptions, null, values, null);
        if (result is not Task task)
            return result;
        await task;
        return method.ReturnType.GetProperty("Result")?.GetValue(task);

        object? Read(ParameterInfo parameter) => unread.Remove(SnakeCase(parameter.Name!), out JsonElement value)
            ? value.Deserialize(parameter.ParameterType)
            : null;
    }

    private static void Send(object reply) => Console.WriteLine(JsonSerializer.Serialize(reply, Json));

    private sealed record Request(
        int Id, JsonElement Access, string Operation, Dictionary<string, JsonElement> Arguments);
}
