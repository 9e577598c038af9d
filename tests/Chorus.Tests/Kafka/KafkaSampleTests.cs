using System.Buffers;
using System.Collections;
using System.Reflection;
using System.Text.Json.Nodes;
using Chorus.Common.Storage;
using Chorus.Kafka.Wire;
using Chorus.Tests.House;

namespace Chorus.Tests.Kafka;

/// <summary>
/// Holds every version of every request against samples that were encoded from Kafka's own definitions, by
/// Samples/generate.py. The records have Kafka's names for their fields, so one test serves all of them.
/// </summary>
public sealed class KafkaSampleTests
{
    private static readonly KafkaApi[] Apis =
    [
        .. typeof(KafkaApi).GetFields(BindingFlags.Public | BindingFlags.Static)
            .Select(field => field.GetValue(null)).OfType<KafkaApi>(),
    ];

    public static TheoryData<string> Names => [.. Apis.Select(api => api.Name)];

    [Fact]
    public void All_versions_are_listed() => Assert.InRange(Apis.Sum(api => api.Newest - api.Oldest + 1), 150, 999);

    [Theory]
    [MemberData(nameof(Names))]
    public void Each_version_of_a_request_is_read_to_its_last_byte(string name) => ForEachSample(
        name, "request", (api, version, fields, bytes) =>
        {
            var reader = new KafkaReader(bytes, api.IsFlexible(version));
            object request = RecordOf(api, "Request").GetMethod("Read")!.Invoke(null, [reader, version])!;
            reader.Tags();
            Assert.Equal(0, reader.Rest.Length);
            Compare(fields, request, $"{name} {version}");
        });

    [Theory]
    [MemberData(nameof(Names))]
    public void Each_version_of_a_response_is_written_byte_for_byte(string name) => ForEachSample(
        name, "response", (api, version, fields, bytes) =>
        {
            using var output = new PooledBuffer(new MemoryBudget(0));
            var writer = new KafkaWriter(output, api.IsFlexible(version));
            if (api == KafkaApi.Fetch)
                WriteFetch(new FetchResponseWriter(writer, version), fields["Responses"]!.AsArray());
            else
                Build<IKafkaResponse>(fields, RecordOf(api, "Response")).Write(writer, version);
            writer.Tags();
            Assert.Equal((version, Convert.ToHexString(bytes)), (version, Convert.ToHexString(output.Written.Span)));
        });

    private static Type RecordOf(KafkaApi api, string suffix) =>
        typeof(KafkaApi).Assembly.GetType($"{typeof(KafkaApi).Namespace}.{api.Name}{suffix}", throwOnError: true)!;

    private static void ForEachSample(string name, string type, Action<KafkaApi, short, JsonNode, byte[]> check)
    {
        KafkaApi api = Apis.Single(one => one.Name == name);
        string path = Path.Combine(Repository.Root, "tests/Chorus.Tests/Kafka/Samples", $"{name}.jsonl");
        ILookup<short, JsonNode> samples = File.ReadLines(path).Select(line => JsonNode.Parse(line)!)
            .Where(sample => (string?)sample["type"] == type).ToLookup(sample => (short)sample["version"]!);
        for (short version = api.Oldest; version <= api.Newest; version++)
        {
            Assert.True(samples.Contains(version), $"{name} {version} has no sample {type}; run Samples/generate.py");
            foreach (JsonNode sample in samples[version])
                check(api, version, sample["fields"]!, Convert.FromHexString((string)sample["hex"]!));
        }
    }

    private static void Compare(JsonNode? expected, object? actual, string path)
    {
        if (expected is JsonObject fields)
        {
            foreach ((string name, JsonNode? value) in fields)
            {
                PropertyInfo? property = actual!.GetType().GetProperty(name);
                Assert.True(property is not null, $"{path} has no field {name}");
                Compare(value, property.GetValue(actual), $"{path}.{name}");
            }
        }
        else if (expected is JsonArray elements)
        {
            var list = (IList)actual!;
            Assert.Equal((path, elements.Count), (path, list.Count));
            for (int i = 0; i < list.Count; i++)
                Compare(elements[i], list[i], $"{path}[{i}]");
        }
        else if (actual is ReadOnlyMemory<byte> bytes)
            Assert.Equal((path, (string?)expected ?? ""), (path, Convert.ToHexStringLower(bytes.Span)));
        else
            Assert.Equal((path, Build<object?>(expected, actual?.GetType() ?? typeof(string))), (path, actual));
    }

    private static T Build<T>(JsonNode? node, Type? type = null) => (T)BuildValue(node, type ?? typeof(T))!;

    private static object? BuildValue(JsonNode? node, Type type)
    {
        if (node is JsonObject fields)
            return BuildRecord(fields, type);
        if (node is JsonArray elements)
        {
            var array = Array.CreateInstanceFromArrayType(type, elements.Count);
            for (int i = 0; i < elements.Count; i++)
                array.SetValue(BuildValue(elements[i], type.GetElementType()!), i);
            return array;
        }
        return node switch
        {
            null => null,
            _ when type == typeof(string) => (string?)node,
            _ when type == typeof(bool) => (bool)node,
            _ when type == typeof(Guid) => Guid.Parse((string)node!),
            _ when type == typeof(ReadOnlyMemory<byte>) =>
                new ReadOnlyMemory<byte>(Convert.FromHexString((string)node!)),
            _ when type.IsEnum => Enum.ToObject(type, (long)node),
            _ => Convert.ChangeType((long)node, type, null),
        };
    }

    // A field that the version lacks gets its default.
    private static object BuildRecord(JsonObject fields, Type type)
    {
        ConstructorInfo constructor = type.GetConstructors().Single();
        IEnumerable<object?> arguments = constructor.GetParameters().Select(parameter =>
            fields.TryGetPropertyValue(parameter.Name!, out JsonNode? node) ? BuildValue(node, parameter.ParameterType)
            : parameter.HasDefaultValue ? Type.Missing
            : null);
        return constructor.Invoke([.. arguments]);
    }

    private static void WriteFetch(FetchResponseWriter response, JsonArray topics)
    {
        response.Begin(topics.Count);
        foreach (JsonNode? topic in topics)
        {
            JsonArray partitions = topic!["Partitions"]!.AsArray();
            Guid id = topic["TopicId"] is { } given ? Build<Guid>(given) : Guid.Empty;
            response.BeginTopic((string?)topic["Topic"] ?? "", id, partitions.Count);
            foreach (JsonNode? partition in partitions)
            {
                response.WritePartition(
                    Build<FetchResponseWriter.Partition>(partition), expectedBytes: 1_000,
                    output => output.Write(Build<ReadOnlyMemory<byte>>(partition!["Records"]).Span));
            }
            response.EndTopic();
        }
    }
}
