using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Hosting;

WebApplicationBuilder builder = WebApplication.CreateBuilder(args);
builder.Configuration["Chorus:Members"] ??= "n0=:12000,n1=:12001,n2=:12002";
builder.Services.AddChorusReplica(builder.Configuration.GetSection("Chorus")).AddStateMachine<Counters>();
builder.Services.AddHealthChecks().AddCheck<ChorusHealthCheck>("chorus");

WebApplication app = builder.Build();
app.MapHealthChecks("/healthz");
app.MapGet("/{name}", async (string name, StateClient<Add, string, long> counters) =>
    (await counters.QueryAsync(name)).Value);
app.MapPost("/{name}", async (string name, StateClient<Add, string, long> counters) =>
    (await counters.SendAsync(new Add(name, 1))).Value);
app.Run();

public sealed record Add(string Name, long Amount);

public sealed class Counters : StateMachine<Add, string, long>
{
    private SortedDictionary<string, long> _sums = new(StringComparer.Ordinal);

    public override long Apply(Add command, LogEntry entry) =>
        _sums[command.Name] = _sums.GetValueOrDefault(command.Name) + command.Amount;

    public override long Query(string name) => _sums.GetValueOrDefault(name);

    public override byte[] WriteSnapshot() => JsonSerializer.SerializeToUtf8Bytes(_sums);

    public override void ReadSnapshot(byte[] snapshot) =>
        _sums = new(JsonSerializer.Deserialize<Dictionary<string, long>>(snapshot)!, StringComparer.Ordinal);
}
