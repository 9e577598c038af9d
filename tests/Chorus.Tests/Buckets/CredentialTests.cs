using System.Globalization;
using System.Net;
using System.Text;
using Amazon.Runtime;
using Chorus.Bucket;
using Chorus.Common.Hosting;
using Chorus.Tests.Log;
using Chorus.Tests.Recovery;

namespace Chorus.Tests.Buckets;

/// <summary>Where the key of a bucket comes from, and how it is renewed. Only mocks on loopback get requests.</summary>
public sealed class CredentialTests : IDisposable
{
    private const long SecondMicros = 1_000_000;
    private const string Key = "aws_access_key_id = id\naws_secret_access_key = secret\n";

    private readonly TemporaryDirectory _folder = new();
    private readonly ManualClock _clock = new();
    private readonly Dictionary<string, string> _variables = [];

    public CredentialTests()
    {
        _variables[AwsSettings.ConfigVariable] = PathOf("config");
        _variables[AwsSettings.CredentialsVariable] = PathOf("credentials");
    }

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("AWS_PROFILE")]
    [InlineData("AWS_DEFAULT_PROFILE")]
    public void A_variable_chooses_the_profile_and_a_misspelt_one_is_refused(string variable)
    {
        Write("credentials", $"[default]\n{Key}[backup]\naws_access_key_id = backup\naws_secret_access_key = b\n");
        _variables[variable] = "backup";
        Assert.Equal(new FixedKey("backup", "b", null), Find());

        _variables[variable] = "bakup";
        _variables["AWS_ACCESS_KEY_ID"] = "id";
        _variables["AWS_SECRET_ACCESS_KEY"] = "secret";

        Assert.StartsWith($"{variable} names the profile bakup", Assert.Throws<ChorusException>(Find).Message);
    }

    [Fact]
    public void The_sources_are_tried_in_the_order_of_the_aws_command()
    {
        _variables["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = "http://127.0.0.1:1/";
        Assert.IsType<ContainerRole>(Find());
        Write("config", $"[default]\n{Key}aws_session_token = token\n");
        Assert.Equal(new FixedKey("id", "secret", "token"), Find());
        File.AppendAllText(PathOf("config"), "credential_process = vault\n");
        Assert.Equal(new KeyProgram("vault"), Find());
        Write("credentials", "[default]\naws_access_key_id = saved\naws_secret_access_key = s\n");
        Assert.Equal(new FixedKey("saved", "s", null), Find());
        _variables["AWS_WEB_IDENTITY_TOKEN_FILE"] = "identity";
        _variables["AWS_ROLE_ARN"] = "pod";
        Assert.Equal("pod", Assert.IsType<WebIdentityRole>(Find()).Arn);
        File.AppendAllText(PathOf("config"), "role_arn = logger\nsource_profile = default\n");
        Assert.Equal(new FixedKey("saved", "s", null), Assert.IsType<AssumedRole>(Find()).Source);
        _variables["AWS_ACCESS_KEY_ID"] = "variable";
        Assert.Contains("incomplete key", Assert.Throws<ChorusException>(Find).Message);
        _variables["AWS_SECRET_ACCESS_KEY"] = "v";
        Assert.Equal(new FixedKey("variable", "v", null), Find());
    }

    [Theory]
    [InlineData("vault \"item #2\"", "vault \"item #2\"")]
    [InlineData("vault 'a ;b' \"c\\\" #d\" # mine", "vault 'a ;b' \"c\\\" #d\"")]
    [InlineData("\"/opt/my vault\" a#b ; old", "\"/opt/my vault\" a#b")]
    public void A_comment_after_a_command_begins_outside_its_quotes(string line, string command)
    {
        Write("config", $"[default]\ncredential_process = {line}\n");

        Assert.Equal(command, Assert.IsType<KeyProgram>(Find()).Command);
    }

    [Theory]
    [InlineData("role_arn = a\n", "exactly one source")]
    [InlineData("role_arn = a\nsource_profile = absent\n", "does not exist or has no key")]
    [InlineData("role_arn = a\nsource_profile = b\n[profile b]\nrole_arn = b\nsource_profile = default\n", "circle")]
    [InlineData("role_arn = a\ncredential_source = Environment\n", "variables are not set")]
    [InlineData("sso_account_id = 1\n", "single sign-on")]
    public void A_profile_that_cannot_give_a_key_is_refused(string lines, string expected)
    {
        Write("config", $"[default]\n{lines}");

        Assert.Contains(expected, Assert.Throws<ChorusException>(Find).Message);
    }

    [Fact]
    public void A_rotated_key_is_taken_and_an_emptied_file_does_not_end_the_old_one()
    {
        Write("credentials", $"[default]\n{Key}");
        BucketCredentials credentials = Open(Waiting.Patience);
        Write("credentials", "");
        _clock.MonotonicMicros += 11 * SecondMicros;
        Assert.Equal("id", credentials.GetCredentials().AccessKey);

        Write("credentials", "[default]\naws_access_key_id = new\naws_secret_access_key = n\n");
        _clock.MonotonicMicros += 11 * SecondMicros;

        Assert.Equal("new", credentials.GetCredentials().AccessKey);
    }

    [LinuxFact]
    public void A_program_that_hangs_is_ended_and_the_next_call_gets_a_key()
    {
        Write("printed", """{"Version": 1, "AccessKeyId": "program", "SecretAccessKey": "p"}""");
        Write("keys", "cd \"$(dirname \"$0\")\"; test -e hung && exec cat printed; echo $$ >hung; exec sleep 100\n");
        Write("config", $"[default]\ncredential_process = sh '{PathOf("keys")}'\n");
        BucketCredentials credentials = Open(TimeSpan.FromSeconds(1));
        List<string> errors = [];

        Waiting.Poll(
            () =>
            {
                Exception? error = Record.Exception(credentials.GetCredentials);
                errors.Add(error?.Message ?? "");
                return error is null;
            },
            "a key comes");

        Assert.Contains("did not respond in time", errors[0]);
        Assert.Equal("program", credentials.GetCredentials().AccessKey);
        string state = $"/proc/{File.ReadAllText(PathOf("hung")).Trim()}/exe";
        Waiting.Poll(() => Record.Exception(() => File.OpenRead(state).Dispose()) is not null, "the program has ended");
    }

    [LinuxTheory]
    [InlineData("echo top-secret >&2 && exit 3", "exit code 3")]
    [InlineData("echo top-secret", "has not printed a JSON object")]
    [InlineData("yes top-secret", "has printed more than")]
    public void The_error_of_a_program_does_not_quote_it(string command, string expected)
    {
        Write("config", $"[default]\ncredential_process = {command}\n");

        ChorusException error = Assert.Throws<ChorusException>(Open(Waiting.Patience).GetCredentials);

        Assert.Contains(expected, error.Message);
        Assert.DoesNotContain("top-secret", error.ToString());
    }

    [Fact]
    public void A_short_lived_key_is_renewed_once_and_serves_while_that_hangs()
    {
        var source = new ScriptedSource();
        var key = new RenewedKey(source, _clock, Waiting.Patience);
        source.Calls[0].SetResult(Lasting("first", seconds: 900));
        Assert.Equal("first", key.Get(default).AccessKey);

        for (int second = 0; second < 800; second++)
        {
            _clock.MonotonicMicros += SecondMicros;
            Assert.Equal("first", key.Get(default).AccessKey);
        }
        _clock.MonotonicMicros += 100 * SecondMicros;
        source.Calls[1].SetResult(Lasting("second", seconds: 900));

        Assert.Equal("second", key.Get(default).AccessKey);
        Assert.Equal(2, source.Count);
    }

    [Fact]
    public async Task A_role_is_assumed_for_the_duration_of_its_profile()
    {
        string endpoint = $"http://{FreePorts.Endpoints(1)[0]}/";
        using var listener = new HttpListener { Prefixes = { endpoint } };
        listener.Start();
        Task<string> request = ServeAsync(listener, Lasting("role", seconds: 900).ExpiresUtc!.Value);
        _variables["AWS_ENDPOINT_URL_STS"] = endpoint;
        Write(
            "config",
            "[default]\nrole_arn = arn:aws:iam::123456789012:role/logger\nsource_profile = user\n"
                + $"duration_seconds = 900\n[profile user]\n{Key}");
        BucketCredentials credentials = Open(Waiting.Patience);

        Assert.Equal("role", (await Task.Run(credentials.GetCredentials)).AccessKey);
        Assert.Contains("DurationSeconds=900", await request);
    }

    private static async Task<string> ServeAsync(HttpListener listener, DateTime expires)
    {
        HttpListenerContext call = await listener.GetContextAsync();
        using var reader = new StreamReader(call.Request.InputStream);
        string form = await reader.ReadToEndAsync();
        string body = "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>role</AccessKeyId>"
            + "<SecretAccessKey>r</SecretAccessKey><SessionToken>t</SessionToken>"
            + $"<Expiration>{expires.ToString("s", CultureInfo.InvariantCulture)}Z</Expiration>"
            + "</Credentials></AssumeRoleResult></AssumeRoleResponse>";
        call.Response.Close(Encoding.UTF8.GetBytes(body), willBlock: true);
        return form;
    }

    private FetchedKey Lasting(string id, int seconds) => new(
        new ImmutableCredentials(id, "secret", null),
        DateTime.UnixEpoch.AddMicroseconds(_clock.UnixMicros).AddSeconds(seconds));

    private KeySource Find() => new KeySearch(new AwsSettings(_variables.GetValueOrDefault)).Find().Source;

    private BucketCredentials Open(TimeSpan patience) => new(_variables.GetValueOrDefault, _clock, patience);

    private string PathOf(string name) => Path.Combine(_folder.Path, name);

    private void Write(string name, string text) => File.WriteAllText(PathOf(name), text);

    private sealed record ScriptedSource : KeySource
    {
        private int _count;

        public TaskCompletionSource<FetchedKey>[] Calls { get; } = [new(), new()];

        public int Count => _count;

        public override Task<FetchedKey> FetchAsync(CancellationToken cancellation) =>
            Calls[Interlocked.Increment(ref _count) - 1].Task;
    }
}
