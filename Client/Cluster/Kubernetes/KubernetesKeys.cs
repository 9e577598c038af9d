using System.Text;
using System.Text.Json.Nodes;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>
/// The keyring of the pods. A Secret has no folders, so its folder <c>trusted</c> is a second one. The Secrets are what
/// the pods use: missing CURVE keys are added, and none is replaced or trusted again.
/// </summary>
internal sealed class KubernetesKeys(LaunchContext context, Kubectl kubectl)
{
    private const string TrustedSecret = "chorus-trusted";
    private const string KeySecret = "chorus-keys";
    private const string TrustedMount = $"/keys/{Keyring.TrustFolder}";

    /// <summary>Adds the keys that the Secrets lack. Returns the files that are newly trusted.</summary>
    public async Task<IReadOnlyList<string>> CompleteAsync(IEnumerable<(string Name, KeyRole? Role)> needed)
    {
        Secret own = await ReadAsync(KeySecret).ConfigureAwait(false);
        Secret trusted = await ReadAsync(TrustedSecret).ConfigureAwait(false);
        bool trustsNone = trusted.Data.Count == 0;
        var keys = new ClusterKeys(context.Folder.Keys);
        foreach ((string name, KeyRole? role) in needed)
        {
            (string open, string closed) = (name + KeyFile.PublicEnd, name + KeyFile.SecretEnd);
            if (!own.Data.ContainsKey(open) && !own.Data.ContainsKey(closed))
            {
                // Only both halves from the same file are sure to match.
                keys.Ensure(name, role);
                KeyFile.Read(keys.SecretOf(name)).WritePublic(keys.PublicOf(name), role);
                own.Add(open, File.ReadAllBytes(keys.PublicOf(name)));
                own.Add(closed, File.ReadAllBytes(keys.SecretOf(name)));
                if (role is not null)
                    trusted.Add(open, own.Read(open)!);
                continue;
            }
            string? forClients = name switch { Keyring.ServerName => open, Keyring.ClientName => closed, _ => null };
            if (forClients is not null && own.Read(forClients) is { } content)
                keys.Import(forClients, content);
            // The manifests of 0.2.0 had one Secret, whose public keys carried their roles.
            if (trustsNone && role is not null && own.Read(open) is { } known
                && KeyFile.Parse(Encoding.UTF8.GetString(known), name) is { } key)
            {
                Directory.CreateDirectory(keys.TrustedFolder);
                key.WritePublic(keys.TrustedOf(name), key.Role ?? role);
                trusted.Add(open, File.ReadAllBytes(keys.TrustedOf(name)));
            }
        }
        // In this order, an interrupted run leaves no key that exists and is not trusted.
        await WriteAsync(trusted).ConfigureAwait(false);
        await WriteAsync(own).ConfigureAwait(false);
        return trustsNone ? [] : trusted.Added;
    }

    /// <summary>Waits until some pods trust new keys. A kubelet takes a minute or two to update a volume.</summary>
    public async Task WaitUntilTrustedAsync(IEnumerable<string> pods, IReadOnlyList<string> files, TimeSpan interval)
    {
        var waiter = new Waiter(context, interval);
        foreach (string pod in pods)
        {
            // A change of the pod makes its kubelet look at once. Without it, the wait is only longer.
            await kubectl.TryAsync(["annotate", "pod", pod, "--overwrite=true", $"chorus/trusts={files[^1]}"])
                .ConfigureAwait(false);
            // A volume changes as a whole, so one file stands for all.
            while (await kubectl.TryAsync(["exec", pod, "--", "ls", $"{TrustedMount}/{files[^1]}"])
                .ConfigureAwait(false) is { IsOk: false } result)
            {
                string state = $"{pod} has not received the new Secret {TrustedSecret} ({result.Reason})";
                await waiter.PauseOrFailAsync(state, "not_ready", "Repeat the command").ConfigureAwait(false);
            }
        }
    }

    private async Task<Secret> ReadAsync(string name)
    {
        JsonNode? found = await kubectl.GetAsync("secret", name).ConfigureAwait(false);
        return new Secret(found is not null, found ?? new JsonObject
        {
            ["apiVersion"] = "v1",
            ["kind"] = "Secret",
            ["metadata"] = new JsonObject { ["name"] = name },
        });
    }

    private async Task WriteAsync(Secret secret)
    {
        if (secret.Added.Count == 0)
            return;
        string[] command = [secret.Exists ? "replace" : "create", "--filename=-"];
        context.Report(await kubectl.RunAsync(command, secret.Json.ToJsonString()).ConfigureAwait(false));
    }

    private sealed record Secret(bool Exists, JsonNode Json)
    {
        public JsonObject Data => (Json["data"] ??= new JsonObject()).AsObject();

        public List<string> Added { get; } = [];

        public byte[]? Read(string file) => (string?)Data[file] is { } text ? Convert.FromBase64String(text) : null;

        public void Add(string file, byte[] content)
        {
            Data[file] = Convert.ToBase64String(content);
            Added.Add(file);
        }
    }
}
