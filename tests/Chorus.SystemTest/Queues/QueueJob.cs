using System.Diagnostics;

namespace Chorus.SystemTest;

/// <summary>What the jobs of <see cref="QueueScenario"/> do. Each is a number, which decides that.</summary>
internal static class QueueJob
{
    // Within the prefix of the limited key and token.
    public const string Topic = Store.Prefix + "jobs";
    public const string Done = Store.Prefix + "done";
    public const string Dead = Store.Prefix + "dead";
    public const string Consumer = "workers";
    public const int Tries = 5;
    public const int LeaseSeconds = 2;

    /// <summary>The same as the functions below, for <c>Client work</c>.</summary>
    public const string Script = $$"""
        n=$(cat)
        echo "set {{Done}}/$n shell" >> "$CHORUS_EFFECTS"
        echo "publish {{Done}} $n -key shell" >> "$CHORUS_EFFECTS"
        [ $((n % 2000)) != 100 ] || kill -9 $PPID
        [ $((n % 100)) != 4 ] || sleep 2.5
        case $((n % 20)):$CHORUS_JOB_ATTEMPT in 1:* | 3:1) exit 1 ;; 2:*) exit 65 ;; esac
        """;

    public static bool Fails(int number, int attempt) => number % 20 == 1 || (number % 20 == 3 && attempt == 1);

    public static bool IsRejected(int number) => number % 20 == 2;

    public static bool Crashes(int number) => number % 2_000 == 100;

    public static bool NeverSucceeds(int number) => Fails(number, Tries) || IsRejected(number) || Crashes(number);

    /// <summary>Some jobs take longer than a lease, and some end the process.</summary>
    public static Task WorkAsync(int number)
    {
        if (Crashes(number))
            Process.GetCurrentProcess().Kill();
        return number % 100 == 4 ? Run.WorkAsync(2_500) : Task.CompletedTask;
    }
}
